import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { nodeId } from "../../src/raft/index.ts";
import type { Responder } from "../../src/transport/index.ts";
import { incarnationOf, isUp, type OpenOptions, type TestNode, until, World } from "./nodes.ts";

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

describe("a request connection", () => {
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

  it("preserves objects, undefined, large numbers and bytes", async () => {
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

  it("streams responses until the last one", async () => {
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

  it("notifies the peer of a cancellation, and ignores responses that are under way", async () => {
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

  it("is not dialled to a peer of version 3", async () => {
    const b = await world.open("n2", { versions: { min: 2, max: 3 }, settings: PATIENT });
    const a = await world.open("n1", { onRequest: () => undefined, settings: PATIENT });
    await until(() => isUp(a, "n2") && isUp(b, "n1"));
    expect(send(a, "request").cancel).toBeUndefined();
    expect(Buffer.concat(world.relay("n2").recorded.flat()).includes("/raft/requests")).toBe(false);
  });

  it("is cut off when the dialler is removed from the cluster", async () => {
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
