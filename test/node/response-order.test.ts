/** Clients get the responses to their writes before the state machine gets the entries. */

import { expect, it, vi } from "vitest";
import { NodeDriver } from "../../src/node/driver.ts";
import { type Effects, LocalService, type NodeEvent, type NodeReducer } from "../../src/node/index.ts";
import { nodeId } from "../../src/raft/index.ts";
import { EMPTY_TOTALS, encodeBundle, packOutcomes } from "../../src/state-machine/index.ts";
import type { NodeStore } from "../../src/store/index.ts";
import { createStateLoad } from "../../src/store/state/state-load.ts";
import type { Transport } from "../../src/transport/index.ts";

it("sends a write's response before it passes the entry to the state machine, if both are ready together", async () => {
  const self = nodeId("n1");
  const own = { id: self, incarnation: "0".repeat(32), peer: "127.0.0.1:1", api: "http://127.0.0.1:2" };
  const configuration = { voters: [self], outgoing: [], learners: [], members: [own], removed: [] };
  const order: string[] = [];
  const responses: Effects["responses"][number][] = [];
  const reducer = {
    step: (event: NodeEvent) => {
      if (event.kind !== "write") return;
      const result = { kind: "applied", outcomes: packOutcomes([]), index: 1, term: 1 } as const;
      responses.push({ kind: "write", id: event.id, commands: 1, result });
    },
    takeEffects: (): Partial<Effects> => ({
      ...{
        send: [],
        forward: [],
        queries: [],
        digests: [],
        sendSnapshot: [],
        loadEntries: [],
        trace: [],
        takeSnapshot: false,
      },
      responses: responses.splice(0),
      apply: { entries: [], wantOutcomes: false },
    }),
    abandon: () => [],
    lag: () => ({ entries: 0, ageMs: 0, isBehind: false }),
    configuration,
    committedConfiguration: configuration,
    self,
    catchUpTicks: 15,
    nextTick: 1,
    nextBusyTick: 1,
    status: () => ({ applied: 1, leader: undefined, configuration, progress: new Map() }),
  } as unknown as NodeReducer;
  const service = new LocalService({ id: self, clusterId: "test", members: [own], version: "test" });
  const driver = new NodeDriver({
    ...{
      clusterId: "test",
      reducer,
      own,
      wantsVote: false,
      hints: new Map(),
      totals: EMPTY_TOTALS,
      digests: [],
    },
    store: {
      load: createStateLoad(),
      apply: () => {
        order.push("the state machine has its work");
        return new Promise(() => undefined);
      },
    } as Partial<NodeStore> as NodeStore,
    onLaterVersion: () => Promise.resolve(),
    transport: { setPeers: () => undefined, send: () => undefined } as unknown as Transport,
    tickMs: 1_000,
    telemetry: service.telemetry,
    onBatch: () => undefined,
    onResponse: (response) => service.respond(response),
    onTrace: () => undefined,
    onFatal: (error) => void order.push(error.message),
  });
  vi.spyOn(service.telemetry, "attach").mockImplementation(() => undefined);
  service.run({ driver, reducer } as never);
  // As the front end does: see answersOf in src/front-end/front-end.ts.
  service.writeBundle(
    encodeBundle({ items: [], commands: 1, bytes: 1 }),
    () => void order.push("the caller has its answer"),
  );
  await expect.poll(() => order).toHaveLength(2);
  driver.close();
  expect(order).toEqual(["the caller has its answer", "the state machine has its work"]);
});
