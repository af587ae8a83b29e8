import { Socket } from "node:net";
import { describe, expect, it } from "vitest";
import { nodeId } from "../../src/raft/index.ts";
import type { Context } from "../../src/transport/context.ts";
import { VERSIONS } from "../../src/transport/handshake.ts";
import { InboundLink } from "../../src/transport/links.ts";
import { DEFAULT_SETTINGS } from "../../src/transport/options.ts";
import { Roster } from "../../src/transport/roster.ts";
import type { TransportHandlers } from "../../src/transport/types.ts";
import { encodePacket } from "./encode-packet.ts";
import { incarnationOf } from "./nodes.ts";
import { frame } from "./raw-peer.ts";

/** A socket whose other end takes nothing: whatever is written stays. */
class DeafSocket extends Socket {
  override _write(): void {}
  override _writev(): void {}
}

describe("a link that a peer dialled", () => {
  it("limits the buffered pongs for a peer that pings but never reads, and still delivers its packets", () => {
    const packets: unknown[] = [];
    const handlers: TransportHandlers = {
      onPacket: (from, packet) => packets.push([from, packet]),
      onUnreachable: () => undefined,
      onReachable: () => undefined,
      onFirstContact: () => Promise.resolve(),
      onRefused: () => undefined,
      onNotice: () => undefined,
    };
    const context: Context = {
      clusterId: "c",
      self: { id: nodeId("n1"), incarnation: incarnationOf("n1") },
      secret: "",
      settings: DEFAULT_SETTINGS,
      versions: VERSIONS,
      roster: new Roster([], handlers.onFirstContact),
      handlers,
    };
    const socket = new DeafSocket();
    const accepted = {
      peer: nodeId("n2"),
      incarnation: incarnationOf("n2"),
      address: undefined,
      version: VERSIONS.max,
      newer: false,
      keepaliveMs: 60_000,
      secret: "",
      socket,
    };
    const link = new InboundLink(accepted, context, () => undefined);
    const pings = Array.from({ length: 50_000 }, (_, sequence) =>
      frame(encodePacket({ kind: "ping", sequence })),
    );
    const digest = { kind: "digest", index: 1024, digest: 5 } as const;
    socket.emit("data", Buffer.concat([...pings, frame(encodePacket(digest))]));
    expect(socket.writableLength).toBeGreaterThan(60_000);
    expect(socket.writableLength).toBeLessThan(70_000);
    expect(packets).toEqual([["n2", digest]]);
    link.close();
  });
});
