import { once } from "node:events";
import { MessageChannel } from "node:worker_threads";
import { expect, it, onTestFinished } from "vitest";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import type { NodeCalls } from "../../src/front-end/calls.ts";
import { remoteService } from "../../src/front-end/remote-service.ts";
import { nodeId } from "../../src/raft/index.ts";
import { definitionOf } from "../../src/state-machine/index.ts";
import { Link } from "../../src/threads/index.ts";
import { MemoryService } from "../api/kits/memory-service.ts";

const VIEW = new MemoryService().cluster.view;

/** A watch compares the answers of two reads, which must come from one state. */
it("sends the reads of one event-loop turn to the main thread as one message, so that all of them see one state", async () => {
  const { port1, port2 } = new MessageChannel();
  onTestFinished(() => port1.close());
  const node = new Link<NodeCalls>(port1, setImmediate);
  const service = remoteService({ id: nodeId("n1"), version: "1.2.3", view: VIEW }, node);
  void service.read({ kind: "changes", after: 7, limit: 1 }, "linearizable");
  void service.read({ kind: "get", key: "a" }, "linearizable");
  const [message] = (await once(port2, "message")) as [readonly unknown[]];
  expect(message.filter((part) => Array.isArray(part)).map(([query]) => query.kind)).toEqual([
    "changes",
    "getMany",
  ]);
});

it("refuses a write that needs a newer cluster version with UPGRADE_PENDING, passes other writes on, and accepts it after the upgrade", async () => {
  const { port1, port2 } = new MessageChannel();
  onTestFinished(() => port1.close());
  const view = { ...VIEW, clusterVersion: NEWEST_VERSION, upgradeAwaits: [nodeId("n3")] };
  const node = new Link<NodeCalls>(port1, setImmediate);
  const service = remoteService({ id: nodeId("n1"), version: "1.2.3", view }, node);
  const commandsInNextBundle = async (): Promise<unknown> => (await once(port2, "message"))[0][2][1].commands;
  const add = { operation: { kind: "add", key: "a", by: 1n } } as const;
  const setting = { operation: { kind: "setting", name: "access", value: "{}" } } as const;
  const definition = Object.assign(definitionOf(setting.operation), { version: () => NEWEST_VERSION + 1 });
  onTestFinished(() => void Reflect.deleteProperty(definition, "version"));
  void service.write(add);
  const refused = service.write(setting);
  void service.write(add);
  expect(await refused).toMatchObject({ code: "UPGRADE_PENDING" });
  expect(await commandsInNextBundle()).toBe(2);
  service.handlers.setView({ ...VIEW, clusterVersion: NEWEST_VERSION + 1 });
  void service.write(setting);
  expect(await commandsInNextBundle()).toBe(1);
});
