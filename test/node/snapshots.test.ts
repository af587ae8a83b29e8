import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { SnapshotKeeper, SnapshotTransfers } from "../../src/node/snapshots.ts";
import { index, type NodeId, nodeId, type SnapshotMeta, term } from "../../src/raft/index.ts";
import {
  type IncomingSnapshot,
  type NodeStore,
  NoRoom,
  type SnapshotManifest,
} from "../../src/store/index.ts";
import type { Packet, SnapshotOffer, Transport } from "../../src/transport/index.ts";
import { initialMeta } from "../raft/initial-meta.ts";
import { until } from "../support/until.ts";

const PEER = nodeId("n2");
const OTHER = nodeId("n3");

function metaAt(at: number): SnapshotMeta {
  const voters = { voters: [], outgoing: [], learners: [], members: [], removed: [] };
  return { ...initialMeta(voters), index: index(at), term: term(1) };
}

function manifestAt(at: number): SnapshotManifest {
  return { format: 1, clusterId: "c", meta: metaAt(at), bytes: 10, sha256: "0".repeat(64), digest: 1 };
}

function offerAt(at: number, token: string): SnapshotOffer {
  const { meta, bytes, sha256, digest } = manifestAt(at);
  return { meta, bytes, sha256, digest, token };
}

/** The sides of a transfer that touch the world, as far as transfers use them. */
class World {
  readonly sent: { readonly to: NodeId; readonly packet: Packet }[] = [];
  readonly withdrawn: string[] = [];
  readonly released: number[] = [];
  readonly received: number[] = [];
  readonly ended: (readonly [to: NodeId, ok: boolean])[] = [];
  readonly alive: NodeId[] = [];
  readonly doubted: (readonly [peer: NodeId, at: number])[] = [];
  readonly fetches: {
    readonly from: NodeId;
    readonly end: (whole: boolean) => void;
    readonly signal: AbortSignal;
    readonly write: () => Promise<void>;
  }[] = [];
  readonly transfers: SnapshotTransfers;
  /** Bytes that were sent of each offer. */
  sentBytes = 0;
  /** Whether a file that has arrived is found whole, once that is known. */
  verified: Promise<boolean> = Promise.resolve(true);
  #tokens = 0;

  constructor(latest: SnapshotManifest | undefined) {
    const incoming: IncomingSnapshot = {
      offset: 0,
      write: () => Promise.resolve(),
      finish: () => this.verified,
      abandon: () => Promise.resolve(),
    };
    const store: Pick<NodeStore, "latestSnapshot" | "holdSnapshot" | "releaseSnapshot" | "receiveSnapshot"> =
      {
        latestSnapshot: () => latest,
        holdSnapshot: () => "path",
        releaseSnapshot: ({ index: at }) => void this.released.push(at),
        receiveSnapshot: () => Promise.resolve(incoming),
      };
    const transport: Pick<Transport, "send" | "offer" | "withdraw" | "sentBytes" | "fetchSnapshot"> = {
      send: (to, packet) => void this.sent.push({ to, packet }),
      offer: () => `token${++this.#tokens}`,
      withdraw: (token) => void this.withdrawn.push(token),
      sentBytes: () => this.sentBytes,
      fetchSnapshot: (from, _offer, sink, signal) =>
        new Promise((resolve) => {
          this.fetches.push({ from, signal, end: resolve, write: () => sink.write(new Uint8Array(1)) });
          signal.addEventListener("abort", () => resolve(false));
        }),
    };
    this.transfers = new SnapshotTransfers({
      clusterId: "c",
      store: store as NodeStore,
      transport: transport as Transport,
      onReceived: ({ index: at }) => this.received.push(at),
      onSent: (to, ok) => this.ended.push([to, ok]),
      onProgress: (to) => this.alive.push(to),
      onSuspect: ({ index: at }, peer) => this.doubted.push([peer, at]),
      onFatal: (error) => {
        throw error;
      },
    });
  }

  take(): { readonly to: NodeId; readonly packet: Packet }[] {
    return this.sent.splice(0);
  }
}

let world: World;
beforeEach(() => {
  world = new World(manifestAt(7));
});
afterEach(() => {
  world.transfers.close();
  vi.useRealTimers();
});

describe("the sender of a snapshot", () => {
  it("resends its offer when the peer reconnects, but not after the transfer has ended", () => {
    world.transfers.send(PEER, metaAt(5));
    const [offer] = world.take();
    expect(offer).toMatchObject({
      to: PEER,
      packet: { kind: "snapshotOffer", offer: { meta: { index: 7 }, token: "token1" } },
    });
    world.transfers.reachable(OTHER);
    expect(world.take()).toEqual([]);
    world.transfers.reachable(PEER);
    expect(world.take()).toEqual([offer]);
    world.transfers.result(PEER, metaAt(7), true);
    world.transfers.result(PEER, metaAt(7), true);
    expect([world.ended, world.withdrawn, world.released]).toEqual([[[PEER, true]], ["token1"], [7]]);
    world.transfers.reachable(PEER);
    expect(world.take()).toEqual([]);
  });

  it("fails the transfer when the link breaks, and ignores results for another snapshot or peer", () => {
    world.transfers.send(PEER, metaAt(5));
    world.transfers.result(PEER, metaAt(6), false);
    world.transfers.result(OTHER, metaAt(7), false);
    expect(world.ended).toEqual([]);
    world.transfers.unreachable(PEER);
    world.transfers.unreachable(PEER);
    expect([world.ended, world.withdrawn, world.released]).toEqual([[[PEER, false]], ["token1"], [7]]);
  });

  it("reports the fraction of bytes sent while a transfer runs, and no progress before or after it", () => {
    expect(world.transfers.sendingTo(PEER)).toBeUndefined();
    world.transfers.send(PEER, metaAt(5));
    world.sentBytes = 4;
    expect(world.transfers.sendingTo(PEER)).toEqual({ index: 7, share: 0.4 });
    world.transfers.result(PEER, metaAt(7), true);
    expect(world.transfers.sendingTo(PEER)).toBeUndefined();
  });

  it("fails the transfer without an offer if its snapshot is older than the peer needs", () => {
    world.transfers.send(PEER, metaAt(8));
    expect([world.ended, world.sent]).toEqual([[[PEER, false]], []]);
  });
});

describe("a snapshot sender, when a transfer fails or ends,", () => {
  /** Sends, and hears that the peer could do nothing with it. */
  function fail(sentBytes = 10): void {
    world.sentBytes = sentBytes;
    world.transfers.send(PEER, metaAt(5));
    world.transfers.result(PEER, metaAt(7), false);
  }

  it("lets a new transfer to the same peer continue when the backoff timer of the failed transfer fires", async () => {
    vi.useFakeTimers();
    fail();
    world.transfers.send(PEER, metaAt(5));
    await vi.advanceTimersByTimeAsync(100);
    expect(world.ended).toEqual([]);
  });

  it("delays each retry with an exponential backoff from 100 ms to 10 s, which a success resets", async () => {
    vi.useFakeTimers();
    for (const pauseMs of [100, 200, 400, 800, 1_600, 3_200, 6_400, 10_000, 10_000]) {
      fail();
      await vi.advanceTimersByTimeAsync(pauseMs - 1);
      expect(world.ended).toEqual([]);
      await vi.advanceTimersByTimeAsync(1);
      expect(world.ended.splice(0)).toEqual([[PEER, false]]);
    }
    // One that succeeds forgets them.
    world.transfers.send(PEER, metaAt(5));
    world.transfers.result(PEER, metaAt(7), true);
    fail();
    await vi.advanceTimersByTimeAsync(100);
    expect(world.ended).toEqual([
      [PEER, true],
      [PEER, false],
    ]);
  });

  it("reports its snapshot file as possibly corrupt after the third failure", async () => {
    vi.useFakeTimers();
    for (let failure = 1; failure <= 3; failure++) {
      fail();
      await vi.advanceTimersByTimeAsync(10_000);
      expect(world.doubted).toEqual(failure < 3 ? [] : [[PEER, 7]]);
    }
    expect(world.ended).toHaveLength(3);
  });

  it("reports its file as possibly corrupt only after repeated failures at the same offset, not while the transfers get further", async () => {
    vi.useFakeTimers();
    for (const sentBytes of [4, 4, 6, 6, 8, 8, 2, 9, 9, 9]) {
      fail(sentBytes);
      await vi.advanceTimersByTimeAsync(10_000);
    }
    expect([world.doubted, world.ended.length]).toEqual([[], 10]);
    fail(9);
    await vi.advanceTimersByTimeAsync(10_000);
    expect(world.doubted).toEqual([[PEER, 7]]);
  });

  it("accepts the peer's first report of the result, and ignores a duplicate", () => {
    world.transfers.send(PEER, metaAt(5));
    const said = [1, 2].map(() => world.transfers.result(PEER, metaAt(7), true));
    expect(said).toEqual([true, false]);
  });

  it("revokes the download tokens and releases the snapshot files of all its transfers if it has lost leadership", () => {
    world.transfers.send(PEER, metaAt(5));
    world.transfers.send(OTHER, metaAt(5));
    world.transfers.endSending();
    expect([world.withdrawn, world.released, world.ended]).toEqual([["token1", "token2"], [7, 7], []]);
  });
});

describe("a progress message of a snapshot transfer", () => {
  it("is ignored by the snapshot's sender unless a transfer to that peer is running", () => {
    world.transfers.progress(PEER);
    world.transfers.send(PEER, metaAt(5));
    world.transfers.progress(PEER);
    world.transfers.progress(OTHER);
    expect(world.alive).toEqual([PEER]);
  });

  it("is sent by the receiver only after a second in which a chunk arrived, and not while the download stalls", async () => {
    vi.useFakeTimers();
    world.transfers.offered(PEER, offerAt(7, "a"));
    await vi.advanceTimersByTimeAsync(0);
    const [fetch] = world.fetches;
    const word = { to: PEER, packet: { kind: "snapshotProgress" } };
    await vi.advanceTimersByTimeAsync(3_000);
    expect(world.take()).toEqual([]);
    await fetch?.write();
    await fetch?.write();
    await vi.advanceTimersByTimeAsync(3_000);
    expect(world.take()).toEqual([word]);
    fetch?.end(false);
    await vi.advanceTimersByTimeAsync(3_000);
    expect(world.take()).toEqual([
      { to: PEER, packet: { kind: "snapshotResult", meta: metaAt(7), ok: false } },
    ]);
  });
});

describe("the receiver of a snapshot", () => {
  /** Offers, and waits until the fetch has begun. */
  async function offered(from: NodeId, offer: SnapshotOffer): Promise<World["fetches"][number]> {
    const before = world.fetches.length;
    world.transfers.offered(from, offer);
    return until(() => world.fetches[before], "it fetches");
  }

  it("resends its success result when the sender reconnects", async () => {
    const fetch = await offered(PEER, offerAt(7, "a"));
    world.transfers.reachable(PEER);
    expect(world.sent).toEqual([]);
    fetch.end(true);
    const word = { to: PEER, packet: { kind: "snapshotResult", meta: metaAt(7), ok: true } };
    await until(() => world.sent.length > 0, "it says so");
    expect(world.take()).toEqual([word]);
    expect(world.received).toEqual([7]);
    world.transfers.reachable(OTHER);
    expect(world.take()).toEqual([]);
    world.transfers.reachable(PEER);
    expect(world.take()).toEqual([word]);
  });

  it("reports success only once the file is durable and verified", async () => {
    for (const isWhole of [true, false]) {
      let verify: (isWhole: boolean) => void = () => undefined;
      world.verified = new Promise((resolve) => {
        verify = resolve;
      });
      const fetch = await offered(PEER, offerAt(7, `${isWhole}`));
      fetch.end(true);
      for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
      expect([world.sent, world.received]).toEqual([[], []]);
      verify(isWhole);
      await until(() => world.sent.length > 0, "it says so");
      expect(world.take()).toMatchObject([{ packet: { kind: "snapshotResult", ok: isWhole } }]);
      expect(world.received.splice(0)).toEqual(isWhole ? [7] : []);
    }
  });

  it("keeps downloading if the same offer is repeated, and refuses an older offer from the same peer", async () => {
    const fetch = await offered(PEER, offerAt(7, "a"));
    world.transfers.offered(PEER, offerAt(7, "a"));
    // The link had broken, and this is the same snapshot again.
    world.transfers.offered(PEER, offerAt(7, "again"));
    expect(world.sent).toEqual([]);
    world.transfers.offered(PEER, offerAt(6, "b"));
    expect(world.take()).toEqual([
      { to: PEER, packet: { kind: "snapshotResult", meta: metaAt(6), ok: false } },
    ]);
    expect([fetch.signal.aborted, world.fetches.length]).toEqual([false, 1]);
  });

  it("aborts a download for a newer offer, or for any offer from another leader", async () => {
    const first = await offered(PEER, offerAt(7, "a"));
    const second = await offered(PEER, offerAt(8, "b"));
    expect(first.signal.aborted).toBe(true);
    const third = await offered(OTHER, offerAt(6, "c"));
    expect([second.signal.aborted, third.from]).toEqual([true, OTHER]);
    third.end(true);
    await until(() => world.received.length > 0, "it has received one");
    expect(world.received).toEqual([6]);
  });
});

it("on a full disk, a scheduled snapshot waits for free space, but a backup fails at once", async () => {
  vi.useFakeTimers();
  const room = { neededBytes: 2 ** 30, freeBytes: 2 ** 29 };
  let isFull = true;
  const takeSnapshot = (): Promise<SnapshotManifest> =>
    isFull ? Promise.reject(new NoRoom(room)) : Promise.resolve(manifestAt(9));
  const [taken, said]: [number[], string[]] = [[], []];
  let mayTake = true;
  const keeper = new SnapshotKeeper({
    store: { takeSnapshot } as NodeStore,
    onTaken: ({ meta }) => taken.push(meta.index),
    onAlarm: (text) => said.push(text),
    mayTake: () => mayTake,
  });
  const due = keeper.takeWithRoom();
  // However often one is due, only one waits.
  void keeper.takeWithRoom();
  await expect(keeper.backup()).rejects.toThrow(NoRoom);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(said).toHaveLength(2);
  expect(said[0]).toContain("the copy needs 1,024 MiB, and 512 MiB are free");
  isFull = false;
  await vi.advanceTimersByTimeAsync(60_000);
  await due;
  expect([taken, said.length]).toEqual([[9], 2]);

  // The state may be found wrong meanwhile.
  isFull = true;
  const hopeless = keeper.takeWithRoom();
  await vi.advanceTimersByTimeAsync(0);
  [isFull, mayTake] = [false, false];
  await vi.advanceTimersByTimeAsync(60_000);
  await hopeless;
  expect(taken).toEqual([9]);
});

it("calls during a snapshot share the next snapshot, and never get the running one", async () => {
  const running: ((manifest: SnapshotManifest) => void)[] = [];
  const takeSnapshot = () => new Promise<SnapshotManifest>((resolve) => running.push(resolve));
  const onTaken = vi.fn();
  const keeper = new SnapshotKeeper({
    store: { takeSnapshot } as NodeStore,
    onTaken,
    onAlarm: vi.fn(),
    mayTake: () => true,
  });
  const calls = [keeper.take()];
  const finishFirst = await until(() => running[0], "the first snapshot runs");
  for (let call = 0; call < 6; call++) calls.push(keeper.take());
  finishFirst(manifestAt(1));
  await until(() => running.length > 1 || !keeper.isTaking, "the first snapshot has ended");
  running[1]?.(manifestAt(2));
  expect((await Promise.all(calls)).map(({ meta }) => meta.index)).toEqual([1, 2, 2, 2, 2, 2, 2]);
  expect(running).toHaveLength(2);
  expect(onTaken).toHaveBeenCalledTimes(2);
});
