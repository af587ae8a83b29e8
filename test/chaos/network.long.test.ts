/** The proxies between nodes, tested without nodes: which bytes they pass, and which faults they count. */

import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import * as fc from "fast-check";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { freePorts } from "../../chaos/index.ts";
import { Splitter } from "../../chaos/network/messages.ts";
import { Proxies } from "../../chaos/network/proxies.ts";
import { until } from "../support/until.ts";

const HEAD = "GET /raft/link HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: raftally/1\r\n\r\n";
const ANSWER = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: raftally/1\r\n\r\n";

function message(text: string): Buffer {
  const payload = Buffer.from(text);
  const head = Buffer.alloc(8);
  head.writeUInt32BE(payload.length, 0);
  return Buffer.concat([head, payload]);
}

/** The messages that were put together again from what has arrived, after the head. */
function textsOf(bytes: Buffer): string[] {
  const parts = new Splitter().push(bytes);
  return parts.filter((part) => part.message !== undefined).map((part) => part.bytes.subarray(8).toString());
}

/** One who listens at the end of the way, and keeps what arrives. */
class Far {
  arrived: Buffer = Buffer.alloc(0);
  readonly sockets: Socket[] = [];
  readonly #server: Server;

  private constructor(server: Server) {
    this.#server = server;
    server.on("connection", (socket: Socket) => {
      this.sockets.push(socket);
      socket.on("error", () => undefined);
      socket.on("data", (chunk: Buffer) => {
        this.arrived = Buffer.concat([this.arrived, chunk]);
      });
    });
  }

  static async listen(port: number): Promise<Far> {
    const server = createServer().listen(port, "127.0.0.1");
    await once(server, "listening");
    return new Far(server);
  }

  texts(): string[] {
    return textsOf(this.arrived);
  }

  close(): void {
    for (const socket of this.sockets) socket.destroy();
    this.#server.close();
  }
}

let proxies: Proxies;
let far: Far;
let near: Socket;
let port = 0;
let faults: string[] = [];

beforeEach(async () => {
  const [proxyPort = 0, farPort = 0] = await freePorts(2);
  port = proxyPort;
  faults = [];
  proxies = new Proxies(1, (sentence) => faults.push(sentence));
  await proxies.serve("b", port, farPort);
  far = await Far.listen(farPort);
});

afterEach(() => {
  near.destroy();
  far.close();
  proxies.close();
});

/** This process connects, as node `a` if it is known to be that. */
async function dial(known = true): Promise<void> {
  if (known) proxies.started("a", process.pid);
  near = connect(port, "127.0.0.1");
  near.on("error", () => undefined);
  await once(near, "connect");
}

async function link(): Promise<void> {
  await dial();
  near.write(HEAD);
  // Two messages that introduce, and always pass.
  near.write(Buffer.concat([message('{"from":"a"}'), message("second")]));
  await until(() => far.texts().length === 2, "the introduction has passed");
}

function send(count: number, from = 0): void {
  for (let at = from; at < from + count; at++) near.write(message(`m${at}`));
}

function names(count: number, from = 0): string[] {
  return Array.from({ length: count }, (_, at) => `m${from + at}`);
}

const later = (): string[] => far.texts().slice(2);

describe("the fault-injecting proxy between two nodes", () => {
  it("carries messages whole and in order, in both directions, and counts them", async () => {
    await link();
    send(50);
    await until(() => later().length === 50, "all have arrived");
    expect(later()).toEqual(names(50));
    let back = Buffer.alloc(0);
    near.on("data", (chunk: Buffer) => {
      back = Buffer.concat([back, chunk]);
    });
    far.sockets[0]?.write(Buffer.concat([Buffer.from(ANSWER), message("pong")]));
    await until(() => textsOf(back).length === 1, "the answer has arrived");
    expect(textsOf(back)).toEqual(["pong"]);
    expect(proxies.traffic("a", "b")).toMatchObject({ bytes: far.arrived.length, messages: 52, held: 0 });
    expect(proxies.traffic("b", "a")).toMatchObject({ bytes: back.length, messages: 1, held: 0 });
    expect(faults).toEqual([]);
  });

  it("passes no byte during a partition, and delivers all messages in order after it heals", async () => {
    await link();
    proxies.setFault("a", "b", { cut: true });
    const { bytes } = proxies.traffic("a", "b");
    send(20);
    await until(
      () => proxies.traffic("a", "b").held >= 20 * message("m00").length - 10,
      "they are held back",
    );
    // The other direction shows that the proxy is at work, and passes what comes.
    far.sockets[0]?.write(ANSWER);
    await once(near, "data");
    expect(proxies.traffic("a", "b").bytes).toBe(bytes);
    expect(later()).toEqual([]);
    proxies.setFault("a", "b", {});
    await until(() => later().length === 20, "all have arrived");
    expect(later()).toEqual(names(20));
  });

  it("delays a new connection until the partition heals", async () => {
    proxies.setFault("a", "b", { cut: true });
    await dial();
    near.write(HEAD);
    await until(() => proxies.traffic("a", "b").held > 0, "the attempt is seen");
    expect(far.sockets).toEqual([]);
    proxies.setFault("a", "b", {});
    await until(() => far.arrived.length === HEAD.length, "the head has arrived");
  });

  it("delays the close of a connection until the partition heals", async () => {
    await link();
    const ended = once(far.sockets[0] ?? near, "end");
    let hasEnded = false;
    void ended.then(() => {
      hasEnded = true;
    });
    proxies.setFault("a", "b", { cut: true });
    send(1);
    near.end();
    await until(() => proxies.traffic("a", "b").held > 0, "the message is held back");
    expect(hasEnded).toBe(false);
    proxies.setFault("a", "b", {});
    await ended;
    expect(later()).toEqual(["m0"]);
  });

  it("drops, duplicates and corrupts only whole messages, and counts each kind of fault", async () => {
    await link();
    proxies.setFault("a", "b", { loss: 0.3, duplication: 0.3 });
    send(400);
    await until(() => {
      const { messages, lost, doubled } = proxies.traffic("a", "b");
      return messages + lost - doubled === 402;
    }, "all have been seen");
    proxies.setFault("a", "b", {});
    near.write(message("last"));
    await until(() => later().at(-1) === "last", "all that will arrive have arrived");
    const { lost, doubled } = proxies.traffic("a", "b");
    const texts = later().slice(0, -1);
    expect(lost).toBeGreaterThan(0);
    expect(doubled).toBeGreaterThan(0);
    expect(texts.length).toBe(400 - lost + doubled);
    expect([...texts]).toEqual([...texts].sort((a, b) => Number(a.slice(1)) - Number(b.slice(1))));
    proxies.setFault("a", "b", { damage: 1 });
    near.write(message("intact"));
    await until(() => proxies.traffic("a", "b").damaged === 1, "it has been damaged");
    await until(() => far.texts().at(-1) !== "last", "it has arrived");
    expect(far.texts().at(-1)).not.toBe("intact");
    expect(far.texts().at(-1)?.length).toBeGreaterThan(0);
  });

  it("applies the configured delay and bandwidth limit without reordering messages", async () => {
    await link();
    proxies.setFault("a", "b", { delayMs: 80, jitterMs: 40 });
    const began = performance.now();
    send(10);
    await until(() => later().length === 10, "all have arrived");
    expect(performance.now() - began).toBeGreaterThan(75);
    expect(later()).toEqual(names(10));
    proxies.setFault("a", "b", { bytesPerSecond: 20_000 });
    const narrowed = performance.now();
    near.write(message("x".repeat(4_000)));
    near.write(message("end"));
    await until(() => later().at(-1) === "end", "both have arrived");
    expect(performance.now() - narrowed).toBeGreaterThan(190);
  });

  it("closes the connections between two nodes when told to reset their link, and returns how many it closed", async () => {
    await link();
    const broken = new Promise((resolve) => near.once("close", resolve));
    expect(proxies.reset("b", "a")).toBe(1);
    await broken;
    expect(proxies.reset("a", "b")).toBe(0);
  });
});

describe("the fault-injecting proxy, which identifies a connecting node by its process ID,", () => {
  it("closes a connection from a process that is not a known node", async () => {
    await dial(false);
    await once(near, "close");
    expect(far.sockets).toEqual([]);
  });

  it("reports an error if a connection comes from node a's process but its handshake names node c", async () => {
    await dial();
    near.write(HEAD);
    near.write(message('{"from":"c"}'));
    await until(() => faults.length > 0, "the doubt is said");
    expect(faults).toEqual(["a connection was taken for that of a, and c spoke on it"]);
  });
});

describe("the fault-injecting proxy's splitter of a byte stream into messages", () => {
  it("finds the same messages however the stream is split into chunks", async () => {
    const whole = Buffer.concat([
      Buffer.from(HEAD),
      message("one"),
      message("two"),
      message("x".repeat(300)),
    ]);
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 200 }), { minLength: 1 }), (sizes) => {
        const splitter = new Splitter();
        const parts = [];
        for (let at = 0, turn = 0; at < whole.length; turn++) {
          const size = sizes[turn % sizes.length] ?? 1;
          parts.push(...splitter.push(whole.subarray(at, at + size)));
          at += size;
        }
        expect(Buffer.concat(parts.map(({ bytes }) => bytes))).toEqual(whole);
        expect(parts.map((part) => part.message)).toEqual([undefined, 0, 1, 2]);
      }),
    );
  });

  it("treats each TLS record as one message once the link is encrypted", () => {
    const records = [Buffer.from([22, 3, 1, 0, 2, 7, 7]), Buffer.from([20, 3, 3, 0, 1, 1])];
    const parts = new Splitter().push(Buffer.concat([Buffer.from(HEAD), message("hello"), ...records]));
    expect(parts.slice(2)).toEqual(records.map((bytes, at) => ({ bytes, message: at + 1 })));
  });

  it("finds no messages in an HTTP request that is not an upgrade", () => {
    const plain = Buffer.from("GET /raft/snapshots/x HTTP/1.1\r\nhost: n\r\n\r\n\0\0\0\u0001abcdefgh");
    expect(new Splitter().push(plain).every((part) => part.message === undefined)).toBe(true);
  });
});
