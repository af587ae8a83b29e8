/** A detour overrides the address at which one node dials a peer. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { index, nodeId, term } from "../../src/raft/index.ts";
import { TransportError } from "../../src/transport/types.ts";
import { ask, MEMBER, memberThat } from "./joining.ts";
import { isUp, until, World } from "./nodes.ts";
import { Relay } from "./relay.ts";

let world: World;
/** The other way to n2. */
let way: Relay;
beforeEach(async () => {
  world = await World.of("n1", "n2");
  way = await Relay.open();
});
afterEach(async () => {
  await world.close();
  await way.close();
});

/** From the address by which n2 is known to the other way. */
function detours(): ReadonlyMap<string, string> {
  return new Map([[world.relay("n2").address, way.address]]);
}

describe("a detour (a local override of a peer's address)", () => {
  it("carries the connection that the configuring node dials, but not the peer's connection in the other direction", async () => {
    const a = await world.open("n1", { detours: detours() });
    const b = await world.open("n2");
    way.target = b.transport.port;
    await until(() => isUp(a, "n2") && isUp(b, "n1"));
    expect([way.connections, world.relay("n2").connections, world.relay("n1").connections]).toEqual([
      1, 0, 1,
    ]);
    way.cut();
    await until(() => a.heard.links.includes("-n2"));
    await until(() => isUp(a, "n2"));
    expect(way.connections).toBe(1);
    expect(b.heard.links).toEqual(["+n1"]);
  });

  it("stays in use when the peer announces its address or the peer list is set again", async () => {
    const a = await world.open("n1", { detours: detours() });
    const b = await world.open("n2");
    // n2 has dialled n1 and told its address; nobody lets n1 through yet.
    await until(() => isUp(b, "n1") && way.refused > 0);
    expect(isUp(a, "n2")).toBe(false);
    way.target = b.transport.port;
    await until(() => isUp(a, "n2"));
    a.transport.setPeers([world.peer("n2")], []);
    expect([way.connections, world.relay("n2").connections]).toEqual([1, 0]);
  });

  it("is used instead of the peer's own address when a snapshot is downloaded from that peer", async () => {
    const directory = mkdtempSync(join(tmpdir(), "raftally-detour-"));
    const path = join(directory, "snapshot");
    writeFileSync(path, "content");
    const a = await world.open("n1", { detours: detours() });
    const b = await world.open("n2");
    way.target = b.transport.port;
    await until(() => isUp(a, "n2"));
    const configuration = { voters: [], outgoing: [], learners: [], members: [], removed: [] };
    const meta = { index: index(1), term: term(1), chain: 1, configuration, configurationIndex: index(0) };
    const offer = { meta, bytes: 7, sha256: "", digest: 1, token: b.transport.offer(path, 7) };
    const parts: Uint8Array[] = [];
    const sink = { offset: 0, write: async (chunk: Uint8Array) => void parts.push(Buffer.from(chunk)) };
    expect(await a.transport.fetchSnapshot(nodeId("n2"), offer, sink, new AbortController().signal)).toBe(
      true,
    );
    expect(Buffer.concat(parts).toString()).toBe("content");
    expect(way.recorded.some((chunks) => Buffer.concat(chunks).includes("GET /raft/fetch"))).toBe(true);
    expect(world.relay("n2").recorded.length).toBe(0);
    rmSync(directory, { recursive: true });
  });

  it("is used by a joining node when it is redirected to the leader", async () => {
    const leader = await memberThat(world, MEMBER, "n2");
    const follower = await memberThat(world, { kind: "redirect", peer: leader.address });
    way.target = leader.node.transport.port;
    expect(await ask([follower.address], { detours: detours() })).toEqual(MEMBER);
    expect([way.recorded.length, world.relay("n2").recorded.length]).toEqual([1, 0]);
  });

  it("is rejected if an address is invalid, or if it points to a non-loopback address and no cluster secret is set", async () => {
    const open = (entry: readonly [string, string], secret?: string): Promise<unknown> =>
      world.open("n1", { detours: new Map([entry]), ...(secret === undefined ? {} : { secret }) });
    await expect(open(["n2", "127.0.0.1:1"])).rejects.toThrow(TransportError);
    await expect(open(["127.0.0.1:1", "127.0.0.1:0"])).rejects.toThrow(/way to 127\.0\.0\.1:1/);
    await expect(open(["127.0.0.1:1", "10.0.0.1:1"], "")).rejects.toThrow(/secret is required/);
    const joining = ask(["127.0.0.1:1"], { secret: "", detours: new Map([["127.0.0.1:1", "10.0.0.1:1"]]) });
    await expect(joining).rejects.toThrow(/secret is required/);
  });
});
