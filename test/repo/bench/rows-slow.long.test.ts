/** The benchmark's simulated disk and network delays. */

import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { FarNetwork } from "../../../bench/slow/far-network.ts";
import { FAST_WORLD, slowDisk, slowed, slowWorldLacks } from "../../../bench/slow/world.ts";
import { ProcessCluster } from "../../../chaos/index.ts";
import { requires } from "../../support/capability.ts";

it("without an injected disk or network delay, the benchmark adds no cluster options and reports no missing tool", async () => {
  expect(await slowed(FAST_WORLD)).toEqual({});
  expect(await slowWorldLacks(FAST_WORLD)).toBeUndefined();
});

describe("the benchmark's slow disk", () => {
  /** Times of one of each, ms: the least of several, so that a busy machine does not look like a slow disk. */
  const SCRIPT = `
    const fs = require("node:fs");
    const through = fs.openSync("through", fs.constants.O_RDWR | fs.constants.O_CREAT | fs.constants.O_DSYNC);
    const plain = fs.openSync("plain", "w+");
    const least = (run) => Math.min(...Array.from({ length: 5 }, () => {
      const before = performance.now();
      run();
      return performance.now() - before;
    }));
    const later = (call) => new Promise((resolve) => call(resolve));
    const print = async () => {
      let writing = 1e9;
      for (let n = 0; n < 5; n++) {
        const before = performance.now();
        await later((done) => fs.write(through, Buffer.from("text"), 0, 4, 0, done));
        writing = Math.min(writing, performance.now() - before);
      }
      console.log(JSON.stringify({
        fsync: least(() => fs.fsyncSync(plain)),
        fdatasync: least(() => fs.fdatasyncSync(plain)),
        through: least(() => fs.writeSync(through, "text", 0)),
        gathered: least(() => fs.writevSync(through, [Buffer.from("a"), Buffer.from("b")], 0)),
        writing,
      }));
    };
    void print();`;

  it("adds its delay to fsync, fdatasync and O_DSYNC writes", async (context) => {
    requires(context, "compiler");
    const cwd = mkdtempSync(join(tmpdir(), "raftally-"));
    onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
    const env = { ...process.env, ...(await slowDisk(40)) };
    const { stdout } = await promisify(execFile)(process.execPath, ["-e", SCRIPT], { cwd, env });
    const synced = JSON.parse(stdout) as Record<string, number>;
    expect(Object.keys(synced)).toHaveLength(5);
    for (const [name, ms] of Object.entries(synced)) expect(ms, name).toBeGreaterThanOrEqual(40);
  });
});

describe("the benchmark's proxy that delays network traffic", () => {
  let network: FarNetwork;
  let server: Server;

  async function open(rttMs: number, onConnection: (socket: Socket) => void): Promise<Socket> {
    network = await FarNetwork.open(rttMs);
    onTestFinished(() => network.close());
    const { listenPeer, peer } = await network.allocate("n1");
    server = createServer({ allowHalfOpen: true, noDelay: true }, onConnection);
    server.listen(Number(listenPeer.split(":")[1]), "127.0.0.1");
    onTestFinished(() => void server.close());
    await once(server, "listening");
    return await dial(peer);
  }

  async function dial(address: string): Promise<Socket> {
    const [host, port] = address.split(":");
    const socket = connect({ host: host ?? "", port: Number(port), allowHalfOpen: true, noDelay: true });
    onTestFinished(() => void socket.destroy());
    socket.on("error", () => undefined);
    // A reset may be faster than the news of the connection.
    await new Promise<void>((resolve) => {
      socket.once("connect", resolve);
      socket.once("close", () => resolve());
    });
    return socket;
  }

  beforeEach((context) => requires(context, "compiler"));

  it("delays each echo by at least the configured round-trip time", async () => {
    const socket = await open(60, (one) => void one.pipe(one));
    const trips: number[] = [];
    for (let trip = 0; trip < 5; trip++) {
      const before = performance.now();
      socket.write(`trip ${trip}`);
      const [answer] = (await once(socket, "data")) as [Buffer];
      expect(answer.toString()).toBe(`trip ${trip}`);
      trips.push(performance.now() - before);
    }
    expect(Math.min(...trips)).toBeGreaterThanOrEqual(59.5);
  });

  it("forwards 100 MB complete and in order, followed by the end of the stream", async () => {
    const MEGABYTES = 100;
    const chunk = Buffer.alloc(1_000_000);
    const received = new Promise<number>((resolve, reject) => {
      void open(100, (one) => {
        let at = 0;
        one.on("data", (bytes: Buffer) => {
          // Every byte says where it belongs.
          for (let step = 0; step < bytes.length; step += 997) {
            if (bytes[step] !== ((at + step) % 1_000_000) % 251) reject(new Error(`wrong at ${at + step}`));
          }
          at += bytes.length;
        });
        one.on("end", () => resolve(at));
      }).then((socket) => {
        for (let at = 0; at < chunk.length; at++) chunk[at] = at % 251;
        for (let n = 0; n < MEGABYTES; n++) socket.write(chunk);
        socket.end();
      }, reject);
    });
    expect(await received).toBe(MEGABYTES * 1_000_000);
  });

  it("closes the client's connection if the server resets it or does not listen", async () => {
    const socket = await open(4, (one) => {
      one.on("error", () => undefined);
      one.once("data", () => one.resetAndDestroy());
    });
    const gone = async (which: Socket): Promise<void> => {
      if (!which.closed) await new Promise<void>((resolve) => which.once("close", () => resolve()));
    };
    socket.write("hello");
    await gone(socket);
    const { peer } = await network.allocate("n2");
    await gone(await dial(peer));
  });

  it("throws when asked to listen on a port that is in use, and can still open other ports afterwards", async () => {
    const socket = await open(0, (one) => void one.pipe(one));
    const taken = socket.remotePort ?? 0;
    await expect(network.serve(taken, 1)).rejects.toThrow(/cannot listen .*Address already in use/);
    await network.allocate("n2");
  });
});

it("an increment takes at least 50 ms on a cluster with 20 ms syncs and 30 ms round trips", {
  timeout: 180_000,
}, async (context) => {
  requires(context, "compiler");
  const cluster = await ProcessCluster.start(await slowed({ fsyncMs: 20, rttMs: 30 }));
  onTestFinished(() => cluster.stop());
  const client = cluster.client();
  const tookMs: number[] = [];
  for (let n = 0; n < 20; n++) {
    const before = performance.now();
    await client.increment("hits");
    tookMs.push(performance.now() - before);
  }
  expect((await client.get("hits"))?.value).toBe(20n);
  // The leader's own disk works meanwhile: a message, the follower's sync, and its answer.
  expect(Math.min(...tookMs)).toBeGreaterThanOrEqual(50);
});
