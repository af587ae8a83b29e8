import { pack } from "msgpackr";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { nodeId } from "../../src/raft/index.ts";
import { VERSIONS } from "../../src/transport/handshake.ts";
import type { Responder } from "../../src/transport/index.ts";
import { incarnationOf, type OpenOptions, type TestNode, until, World } from "./nodes.ts";
import { frame, introduce, type RawPeer, REQUESTS } from "./raw-peer.ts";

const N2 = nodeId("n2");
/** Keepalives that never close a connection during a test, however slow the machine is. */
const PATIENT = { keepaliveMs: 60_000 };

let world: World;
/** The requests that n2 has received. */
let received: { from: string; body: unknown; responder: Responder; isCancelled: boolean }[];

beforeEach(async () => {
  world = await World.of("n1", "n2");
  received = [];
});
afterEach(() => world.close());

/** Opens n1 and n2, and waits until n2 has accepted the request connection of n1. */
async function connect(first: OpenOptions = {}, second: OpenOptions = {}): Promise<[TestNode, TestNode]> {
  const b = await world.open("n2", {
    settings: PATIENT,
    ...second,
    onRequest: (from, body, responder) => {
      if (body === "echo") return responder.end(body);
      const request = { from, body, responder, isCancelled: false };
      received.push(request);
      responder.onCancel(() => {
        request.isCancelled = true;
      });
    },
  });
  const a = await world.open("n1", { settings: PATIENT, ...first, onRequest: () => undefined });
  await roundTrip(a);
  return [a, b];
}

interface Sent {
  /** The responses as `[body, isLast]`, and "lost" for a call of `onLost`. */
  readonly events: unknown[];
  readonly cancel: (() => void) | undefined;
}

function send(node: TestNode, body: unknown): Sent {
  const events: unknown[] = [];
  const onResponse = (response: unknown, isLast: boolean): void => void events.push([response, isLast]);
  return { events, cancel: node.transport.request(N2, body, onResponse, () => events.push("lost")) };
}

/** Resolves when n2 has responded to a new request, so that all earlier messages have arrived in both directions. */
async function roundTrip(node: TestNode): Promise<void> {
  for (;;) {
    await until(() => node.heard.requestConnections.at(-1) === "+n2");
    const { events, cancel } = send(node, "echo");
    await until(() => cancel === undefined || events.length > 0);
    if (Array.isArray(events[0])) return;
  }
}

describe("a connection for requests forwarded between nodes", () => {
  it("delivers requests in order, and matches responses that come in another order", async () => {
    const [a] = await connect();
    const numbers = Array.from({ length: 500 }, (_, at) => at);
    const sent = numbers.map((number) => send(a, number));
    await roundTrip(a);
    expect(received.map(({ from, body }) => [from, body])).toEqual(numbers.map((number) => ["n1", number]));
    for (const { body, responder } of received.toReversed()) responder.end(`to ${body}`);
    await roundTrip(a);
    expect(sent.map(({ events }) => events)).toEqual(numbers.map((number) => [[`to ${number}`, true]]));
  });

  it("delivers a request body with nested objects, undefined, large numbers and bytes unchanged", async () => {
    const [a] = await connect();
    const body = {
      kind: "x",
      none: undefined,
      list: [{ seq: 2 ** 52 + 1 }, null],
      data: Uint8Array.of(1, 2),
    };
    send(a, body);
    await roundTrip(a);
    expect(received[0]?.body).toStrictEqual(body);
    expect(received[0]?.body).toHaveProperty("data.buffer.byteLength", 2);
  });

  it("carries a request of 2 MB and a response of 8 MB", async () => {
    const [a] = await connect();
    const { events } = send(a, new Uint8Array(2 << 20));
    await roundTrip(a);
    expect(received[0]?.body).toHaveProperty("length", 2 << 20);
    received[0]?.responder.end(new Uint8Array(8 << 20));
    await roundTrip(a);
    expect(events).toHaveProperty("0.0.length", 8 << 20);
  });

  it("delivers several responses to one request, and ignores any that are sent after the response marked as last", async () => {
    const [a] = await connect();
    const { events } = send(a, "stream");
    await roundTrip(a);
    const responder = received[0]?.responder;
    responder?.send(1);
    responder?.end(2);
    responder?.send(3);
    await roundTrip(a);
    expect(events).toEqual([
      [1, false],
      [2, true],
    ]);
    expect(received[0]?.isCancelled).toBe(false);
  });

  it("notifies the peer when the caller cancels a request, and drops responses that were already in flight", async () => {
    const [a] = await connect();
    const { events, cancel } = send(a, "stream");
    await roundTrip(a);
    received[0]?.responder.send(1);
    cancel?.();
    await roundTrip(a);
    expect([events, received[0]?.isCancelled]).toEqual([[], true]);
  });

  it("reports pending requests as lost when it breaks, and does not resend them", async () => {
    const [a] = await connect();
    const { events } = send(a, "pending");
    await roundTrip(a);
    world.relay("n2").cut();
    await until(() => events.length > 0 && received[0]?.isCancelled === true);
    await roundTrip(a);
    received[0]?.responder.end("late");
    await roundTrip(a);
    expect([events, received.length]).toEqual([["lost"], 1]);
    expect(a.heard.requestConnections.slice(0, 3)).toEqual(["+n2", "-n2", "+n2"]);
  });

  it("reports pending requests as lost when the transport closes", async () => {
    const [a] = await connect();
    const { events } = send(a, "pending");
    await a.close();
    expect([events, send(a, "more").cancel]).toEqual([["lost"], undefined]);
  });

  it("is closed when the sending node is removed from the cluster: its pending request is reported as lost, and no later request arrives", async () => {
    const [a, b] = await connect();
    const { events } = send(a, "pending");
    await roundTrip(a);
    b.transport.setPeers([], [{ id: a.id, incarnation: incarnationOf("n1") }]);
    send(a, "after the removal");
    await until(() => a.heard.refusals.length > 0 && events.length > 0);
    expect([events, send(a, "more").cancel]).toEqual([["lost"], undefined]);
    expect(received).toMatchObject([{ body: "pending", isCancelled: true }]);
  });
});

describe("a connection for forwarded requests, at its size limits,", () => {
  const SMALL = { settings: { ...PATIENT, queueBytesMax: 65_536, frameBytesMax: 32_768 } };
  const BLOCK = new Uint8Array(16_000);

  function noticesOf({ heard }: TestNode): string[] {
    return heard.notices.map(({ event }) => event);
  }

  it("closes when the queued requests exceed the byte limit, and reports them all as lost instead of skipping one", async () => {
    const [a] = await connect(SMALL);
    const sent = Array.from({ length: 6 }, () => send(a, BLOCK));
    expect(sent.map(({ cancel }) => cancel !== undefined)).toEqual([true, true, true, true, true, false]);
    expect(send(a, "small").cancel).toBeUndefined();
    await roundTrip(a);
    expect(sent.flatMap(({ events }) => events)).toEqual(Array(5).fill("lost"));
    expect(noticesOf(a)).toContain("requestQueueFull");
  });

  it("closes when the queued responses exceed the byte limit, and the last request is reported as lost", async () => {
    const [a, b] = await connect({}, SMALL);
    const sent = Array.from({ length: 6 }, () => send(a, "request"));
    await roundTrip(a);
    for (const { responder } of received) responder.end(BLOCK);
    await roundTrip(a);
    expect(sent.at(-1)?.events).toEqual(["lost"]);
    expect(noticesOf(b)).toContain("requestQueueFull");
  });

  it("refuses to send a request that exceeds the maximum frame size, and logs it as too long", async () => {
    const [a] = await connect(SMALL);
    expect(send(a, new Uint8Array(32_768)).cancel).toBeUndefined();
    expect(noticesOf(a)).toContain("packetTooLong");
  });

  it("ends a stream of responses that fills the send queue as lost, and still answers another pending request", async () => {
    const [a] = await connect({}, SMALL);
    const [stream, other] = [send(a, "stream"), send(a, "other")];
    await roundTrip(a);
    for (let count = 0; count < 10; count++) received[0]?.responder.send(BLOCK);
    received[1]?.responder.end("done");
    await roundTrip(a);
    expect(stream.events).toEqual([[BLOCK, false], "lost"]);
    expect([received[0]?.isCancelled, other.events]).toEqual([true, [["done", true]]]);
  });
});

describe("the keepalive of a connection for forwarded requests", () => {
  const QUICK = { settings: { keepaliveMs: 100 } };

  it("replaces the connection if it goes silent while the Raft link stays up, and reports the pending request as lost", async () => {
    const [a] = await connect(QUICK, QUICK);
    const relay = world.relay("n2");
    const silent = relay.recorded.findLastIndex((chunks) => Buffer.concat(chunks).includes("/raft/requests"));
    relay.tamper = (chunk, connection) => (connection === silent ? Buffer.alloc(0) : chunk);
    const { events } = send(a, "swallowed");
    await until(() => events.length > 0);
    await roundTrip(a);
    expect([events, received]).toEqual([["lost"], []]);
  });

  it("reconnects with the new cluster secret after a rotation", async () => {
    let secrets = ["the old secret", "the new secret"];
    const options = { ...QUICK, secret: () => secrets };
    const [a] = await connect(options, options);
    const { events } = send(a, "pending");
    secrets = ["the new secret"];
    await until(() => events.length > 0);
    await roundTrip(a);
    expect(events).toEqual(["lost"]);
  });
});

describe("a connection for forwarded requests from a faulty peer", () => {
  const HELLO = {
    ...{ ...VERSIONS, clusterId: "cluster-a", from: "n1", fromIncarnation: incarnationOf("n1") },
    ...{ to: "n2", toIncarnation: null, nonce: "0".repeat(32), keepaliveMs: 60_000 },
  };
  const SECRET = "a secret for tests";

  function openAcceptor(): Promise<TestNode> {
    return world.open("n2", {
      onRequest: (from, body, responder) => received.push({ from, body, responder, isCancelled: false }),
    });
  }

  /** Opens a link, waits for its pong, and opens a request connection. */
  async function dial({ transport }: TestNode): Promise<{ link: RawPeer; requests: RawPeer }> {
    const { peer: link } = await introduce(transport.port, HELLO, SECRET);
    link.socket.write(frame(pack([0, 1])));
    await link.payload();
    return { link, requests: (await introduce(transport.port, HELLO, SECRET, REQUESTS)).peer };
  }

  it("is closed without delivering its request if the peer has no Raft link to this node", async () => {
    const { peer } = await introduce((await openAcceptor()).transport.port, HELLO, SECRET, REQUESTS);
    peer.socket.write(frame(pack([2, 1, "request"])));
    await peer.end();
    expect(received).toEqual([]);
  });

  it.each<[string, Uint8Array]>([
    ["is cut off", pack([2, 2, "request"]).subarray(0, 6)],
    ["is not an array", pack("request")],
    ["has no id", pack([2])],
    ["repeats an id", pack([2, 1, "again"])],
    ["is a response", pack([5, 1, "response"])],
    ["has an unknown kind", pack([99, 2])],
    ["contains a MessagePack extension type", pack([2, 2, new Date(0)])],
    ["is nested too deeply", Uint8Array.of(0x93, 2, 2, ...Array(20).fill([0x81, 0xa0]).flat(), 0)],
  ])("is closed by a message that %s, while the Raft link to that peer stays up", async (_, payload) => {
    const b = await openAcceptor();
    const { link, requests } = await dial(b);
    const payloads = [pack([2, 1, "first"]), payload, pack([2, 3, "later"])];
    requests.socket.write(Buffer.concat(payloads.map(frame)));
    await requests.end();
    expect(received.map(({ body }) => body)).toEqual(["first"]);
    expect(b.heard.notices.map(({ event }) => event)).toContain("badFrame");
    link.socket.write(frame(pack([0, 2])));
    expect([...(await link.payload())]).toEqual([...pack([1, 2])]);
  });
});
