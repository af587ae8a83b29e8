/** The parts of `raftally local`: partitions, link proxies, and the ID of a replacement node. */

import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, describe, expect, it } from "vitest";
import { freePorts } from "../../../chaos/index.ts";
import { waysBetween } from "../../../src/cli/local/chaos.ts";
import { LinkProxies } from "../../../src/cli/local/link-proxies.ts";
import { freshId } from "../../../src/cli/local/replace.ts";
import { until } from "../../support/until.ts";

describe("a partition of a local cluster into groups of nodes", () => {
  const ids = ["n1", "n2", "n3"];
  const shown = (groups: readonly (readonly string[])[], oneWay = false): string => {
    const ways = waysBetween(groups, { ids, oneWay });
    return typeof ways === "string" ? ways : ways.map(({ from, to }) => `${ids[from]}>${ids[to]}`).join(" ");
  };

  it("cuts every link between different groups in both directions, or only in one direction if it is one-way", () => {
    expect(shown([["n1"], ["n2", "n3"]])).toBe("n1>n2 n1>n3 n2>n1 n3>n1");
    expect(shown([["n1"], ["n2", "n3"]], true)).toBe("n1>n2 n1>n3");
    expect(shown([["n2", "n3"], ["n1"]], true)).toBe("n2>n1 n3>n1");
    expect(shown([["n1"], ["n2"], ["n3"]])).toBe("n1>n2 n1>n3 n2>n1 n2>n3 n3>n1 n3>n2");
  });

  it("leaves a node in no group connected if there are two groups, but cuts a single group off from all other nodes", () => {
    expect(shown([["n1"], ["n2"]])).toBe("n1>n2 n2>n1");
    expect(shown([["n2"]])).toBe("n2>n1 n2>n3 n1>n2 n3>n2");
    expect(shown([["n2"]], true)).toBe("n2>n1 n2>n3");
    expect(shown([])).toBe("");
  });

  it("is refused if it has an unknown node, a node in two groups, or an empty group", () => {
    expect(shown([["n1"], ["n9"]])).toBeMessage("cut: unknown node", "n9", "n1, n2, n3");
    expect(shown([["n1"], ["n2", "n1"]])).toBeMessage("cut: node twice", "n1");
    expect(shown([["n1"], []])).toBeMessage("cut: empty group");
  });
});

describe("the ID of a replacement node", () => {
  it("has a higher number than any current or removed member, and than any leftover node file such as n12.log", async () => {
    const member = (id: string) => ({ id, peer: "127.0.0.1:1", api: "http://127.0.0.1:1" });
    const members = ["n1", "n7"].map((id) => ({ ...member(id), incarnation: "a" }));
    const removed = [{ id: "n9", incarnation: "a" }];
    const configuration = { voters: ["n1", "n7"], outgoing: [], learners: [], members, removed };
    const status = { id: "n1", clusterId: "c", configuration };
    const known = createHttpServer((_, answer) => void answer.end(JSON.stringify(status)));
    known.listen(0, "127.0.0.1");
    await once(known, "listening");
    const { port } = known.address() as AddressInfo;
    const data = mkdtempSync(join(tmpdir(), "raftally-fresh-"));
    const plan = {
      ...{ clusterId: "c", secret: "s", existed: true, founding: false },
      members: ["n1", "n4", "n3"].map(member),
      newcomers: [{ id: "n4", replaces: "n2", done: true }],
    };
    expect(await freshId({ plan, urls: ["http://127.0.0.1:1"] }, data)).toBe("n5");
    expect(await freshId({ plan, urls: ["http://127.0.0.1:1", `http://127.0.0.1:${port}`] }, data)).toBe(
      "n10",
    );
    writeFileSync(join(data, "n12.log"), "");
    expect(await freshId({ plan, urls: [] }, data)).toBe("n13");
    rmSync(data, { recursive: true });
    known.close();
  });
});

describe("a proxied link between two nodes", () => {
  const servers: Server[] = [];
  const sockets: Socket[] = [];
  let links: LinkProxies | undefined;
  afterEach(() => {
    links?.close();
    for (const socket of sockets.splice(0)) socket.destroy();
    for (const server of servers.splice(0)) server.close();
  });

  /** Answers what it is told, with its own name before it. */
  async function echo(name: string, port: number): Promise<void> {
    const server = createServer((socket) => {
      sockets.push(socket);
      socket.on("error", () => undefined);
      socket.on("data", (chunk) => socket.write(`${name}:${chunk.toString()}`));
    });
    servers.push(server);
    server.listen(port, "127.0.0.1");
    await once(server, "listening");
  }

  /** Two places, and where the first dials the second. */
  async function pair(): Promise<{ readonly port: number; readonly target: number }> {
    const [a = 0, b = 0] = await freePorts(2);
    links = await LinkProxies.open([`127.0.0.1:${a}`, `127.0.0.1:${b}`]);
    const [known = "", way = ""] = (links.detours(0) ?? "").split("=");
    expect(known).toBe(`127.0.0.1:${b}`);
    return { port: Number(way.split(":")[1]), target: b };
  }

  async function dial(port: number): Promise<{ readonly socket: Socket; heard(): string; ended(): boolean }> {
    const socket = connect(port, "127.0.0.1");
    sockets.push(socket);
    const state = { heard: "", ended: false };
    socket.on("data", (chunk) => {
      state.heard += chunk.toString();
    });
    socket.on("error", () => undefined);
    socket.on("close", () => {
      state.ended = true;
    });
    await once(socket, "connect").catch(() => undefined);
    return { socket, heard: () => state.heard, ended: () => state.ended };
  }

  it("passes bytes both ways, and counts the bytes sent", async () => {
    const { port, target } = await pair();
    await echo("b", target);
    const { socket, heard } = await dial(port);
    socket.write("hello");
    await until(() => heard() === "b:hello", "the echo");
    expect(links?.passed({ from: 0, to: 1 })).toBe(5);
    expect(links?.passed({ from: 1, to: 0 })).toBe(0);
    socket.destroy();
    await until(() => sockets[1]?.destroyed === true, "the far side ends too");
    expect(links?.passed({ from: 0, to: 1 })).toBe(5);
  });

  it("closes open connections and refuses new ones while it is cut, and works again once healed", async () => {
    const { port, target } = await pair();
    await echo("b", target);
    const standing = await dial(port);
    standing.socket.write("x");
    await until(() => standing.heard() === "b:x", "the echo");
    links?.cut([{ from: 0, to: 1 }]);
    expect([links?.isCut({ from: 0, to: 1 }), links?.isCut({ from: 1, to: 0 })]).toEqual([true, false]);
    await until(standing.ended, "the connection is broken");
    const refused = await dial(port);
    refused.socket.write("y");
    await until(refused.ended, "a new one is refused");
    expect(refused.heard()).toBe("");
    expect(links?.passed({ from: 0, to: 1 })).toBe(1);
    links?.cut([]);
    const healed = await dial(port);
    healed.socket.write("z");
    await until(() => healed.heard() === "b:z", "the echo after healing");
  });

  it("closes a connection at once if nothing listens at the target", async () => {
    const { port } = await pair();
    const { ended, heard } = await dial(port);
    await until(ended, "the connection ends");
    expect(heard()).toBe("");
  });
});
