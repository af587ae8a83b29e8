/** The state matches an in-memory model, whenever its flushes are written and acknowledged. */

import { join } from "node:path";
import { expect, it } from "vitest";
import { Prng } from "../../src/base/index.ts";
import type { Entry } from "../../src/raft/index.ts";
import { applyPayload, decodePayload, LIMITS, type Totals } from "../../src/state-machine/index.ts";
import { type FlushRequest, FlushThread } from "../../src/store/state/flush-thread.ts";
import { Flusher } from "../../src/store/state/flusher.ts";
import { openToRead, openToWrite, readMeta, verifyRows } from "../../src/store/state/sqlite-schema.ts";
import { StateDatabase } from "../../src/store/state/state-database.ts";
import { MemoryTable } from "../state-machine/kits/memory-table.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

const WAL_BYTES_MAX = 1_000_000;

/** Writes when it is told to, and tells of it later. */
class SlowThread extends FlushThread {
  readonly #path: string;
  readonly #asked: { write: (() => void) | undefined; done: () => void }[] = [];

  constructor(path: string) {
    super({ path, walBytesMax: WAL_BYTES_MAX, onFailure: () => undefined });
    this.#path = path;
  }

  override get isBusy(): boolean {
    return this.#asked.length > 0;
  }

  override send(request: FlushRequest, done: () => void = () => undefined): void {
    const write = (): void => {
      const database = openToWrite(this.#path);
      const flusher = new Flusher(database, WAL_BYTES_MAX);
      if (request.kind === "flush") flusher.flush(request.flush);
      if (request.kind !== "release") flusher.checkpointIfDue();
      database.close();
    };
    this.#asked.push({ write, done });
  }

  write(): void {
    const next = this.#asked.find(({ write }) => write !== undefined);
    next?.write?.();
    if (next !== undefined) next.write = undefined;
  }

  hear(): void {
    if (this.#asked[0] === undefined || this.#asked[0].write !== undefined) return;
    this.#asked.shift()?.done();
  }

  override waitForFlush(): void {
    this.waitUntilIdle();
  }

  override waitUntilIdle(): void {
    while (this.isBusy) {
      this.write();
      this.hear();
    }
  }

  override release(): void {
    this.waitUntilIdle();
  }
}

function live(seed: number): number {
  const prng = new Prng(seed);
  const directory = makeDirectory();
  const path = join(directory, "state.db");
  const options = { path, clusterId: CLUSTER, initial: INITIAL, walBytesMax: WAL_BYTES_MAX };
  let thread = new SlowThread(path);
  let state = new StateDatabase(options, thread);
  const log = new LogMaker(seed);
  const table = new MemoryTable();
  const totals: Totals[] = [table.totals()];
  let handedOver = 0;
  const simple = prng.chance(0.7);
  const plain = (): Entry => {
    const key = () => `k${prng.between(1, 30)}`;
    const items = Array.from({ length: prng.between(1, 6) }, () => {
      if (prng.chance(0.5)) return { kind: "run", key: key(), by: 1n, count: prng.between(1, 3) } as const;
      const operation = prng.chance(0.5)
        ? ({ kind: "delete", key: key() } as const)
        : ({ kind: "set", key: key(), value: BigInt(prng.between(0, 99)) } as const);
      const once = prng.chance(0.4)
        ? { idempotency: { kind: "key" as const, key: `o${prng.between(1, 9)}` } }
        : {};
      return { kind: "command", command: { operation, ...once } } as const;
    });
    return log.commands(items, prng.chance(0.05) ? 700_000 : prng.between(0, 20));
  };
  try {
    for (let step = 0; step < 150; step++) {
      const dice = prng.real();
      if (dice < 0.45) {
        const entries = Array.from({ length: prng.between(1, 3) }, () =>
          simple && prng.chance(0.95) ? plain() : log.next(),
        );
        const expected = entries.flatMap((entry) => {
          const made =
            entry.kind === "command" ? [applyPayload(table, decodePayload(entry.data), LIMITS)] : [];
          totals.push(table.totals());
          return made;
        });
        const applied = state.apply(entries, true);
        expect(applied.outcomes).toEqual(expected);
        expect(applied.totals).toEqual(table.totals());
      } else if (dice < 0.6) {
        if (!thread.isBusy) {
          state.beginFlush();
          handedOver++;
        }
      } else if (dice < 0.7) thread.write();
      else if (dice < 0.8) thread.hear();
      else if (dice < 0.83) state.flush();
      else if (dice < 0.84) {
        // An orderly end.
        state.close();
        thread = new SlowThread(path);
        state = new StateDatabase(options, thread);
        expect(state.totals()).toEqual(table.totals());
      } else if (dice < 0.92) {
        const { answers } = state.query([{ kind: "list", prefix: "", after: undefined, limit: 1_000 }]);
        const [answer] = answers;
        const rows = answer?.kind === "list" ? answer.rows : [];
        for (const row of rows) expect(row).toEqual(table.read(row.key));
        if (table.totals().ends === 0) expect(rows.length).toBe(table.totals().counters);
      } else {
        // What a crash would leave now.
        const reader = openToRead(path);
        const meta = readMeta(reader, CLUSTER);
        verifyRows(reader, meta.totals);
        expect(meta.totals).toEqual(totals[meta.position.index]);
        reader.close();
      }
    }
    state.close();
  } finally {
    removeDirectory(directory);
  }
  return handedOver;
}

it("the SQLite state matches an in-memory model however flush writes and completions interleave with applies", () => {
  let handedOver = 0;
  for (let seed = 1; seed <= 20; seed++) {
    try {
      handedOver += live(seed);
    } catch (error) {
      throw new Error(`seed ${seed}: ${String(error)}`, { cause: error });
    }
  }
  expect(handedOver).toBeGreaterThan(30);
});
