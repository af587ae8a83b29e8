/** Erases subjects from the rows that the releases have written. */

import { join } from "node:path";
import Sqlite from "better-sqlite3";
import { expect, it } from "vitest";
import { crc32c, defined, NEWEST_VERSION } from "../../src/base/index.ts";
import { type Erasure, eraseSubject } from "../../src/node/service/erasure/erase.ts";
import { chainHash, type Entry, type EntryBody, index } from "../../src/raft/index.ts";
import { encodePayload, type Item, payloadFormat, unpackOutcomes } from "../../src/state-machine/index.ts";
import type { NodeStore, PackedApplied } from "../../src/store/index.ts";
import { fixturePath, fixturesSince } from "../fixtures/data.ts";
import { DAY_MS, START_MS } from "../state-machine/generators/limiter-commands.ts";
import { copyDirectory, readPromised, withStore } from "./sparse-node.ts";

/** Later releases have more of these subjects. The erasure of wayne was interrupted. */
const SUBJECTS = ["acme", "globex", "initech", "hooli", "wayne", "soylent"];
/** Event IDs and labels of acme. */
const TRACES = ["call 20", "chat 10", "large"];

/** Runs an erasure's steps on a store, as a single node does. */
class Eraser {
  readonly #store: NodeStore;
  #last: Entry;

  constructor(store: NodeStore) {
    this.#store = store;
    this.#last = defined(store.recovered.entries.at(-1), "test: the log has entries");
  }

  /** The entry's work limit suffices for all background work. */
  async commit(items: readonly Item[], time: number = START_MS): Promise<PackedApplied> {
    const format = payloadFormat(NEWEST_VERSION);
    const data = encodePayload({ format, elapsed: 1, time, workLimit: 1_000_000, items });
    const body: EntryBody = { kind: "command", data, crc: crc32c(data) };
    const id = { index: index(this.#last.index + 1), term: this.#last.term };
    this.#last = { ...id, ...body, chain: chainHash(this.#last.chain, id, body) };
    await this.#store.write({ seq: 1, append: [this.#last] });
    return await this.#store.apply([this.#last], true);
  }

  async erase(subject: string): Promise<Erasure> {
    const steps = eraseSubject({
      subject,
      isDryRun: false,
      isForced: true,
      invoicedTo: undefined,
      isLate: () => false,
    });
    for (let step = steps.next(); ;) {
      if (step.done) return step.value;
      if (step.value.kind === "read") {
        const { answers, ...position } = await this.#store.query([step.value.query]);
        const answer = defined(answers[0], "test: a query has an answer");
        step = steps.next({ kind: "answer", answer, ageMs: undefined, ...position });
        continue;
      }
      const items = [{ kind: "command", command: step.value.command }] as const;
      const { outcomes } = await this.commit(items);
      const [result] = unpackOutcomes(defined(outcomes[0], "test: an outcome"), items);
      if (result?.kind !== "command") throw new Error("a command has the outcome of a command");
      const { outcome } = result;
      step = steps.next({ kind: "applied", outcome, index: this.#last.index, term: this.#last.term });
    }
  }
}

/** Returns every row of state.db as text. */
function readRows(directory: string): readonly string[] {
  const database = new Sqlite(join(directory, "state.db"), { readonly: true });
  try {
    const tables = database.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'").pluck().all();
    return tables.flatMap((table) =>
      (database.prepare(`SELECT * FROM ${table}`).raw().safeIntegers().all() as unknown[][]).map(
        (row) =>
          `${table} ${row.map((cell) => (Buffer.isBuffer(cell) ? cell.toString("latin1") : cell)).join(" ")}`,
      ),
    );
  } finally {
    database.close();
  }
}

it.for(fixturesSince("0.4.0"))(
  "erasing each subject of release $version leaves no row with its name, keeps the other subjects, and leaves a valid state",
  { timeout: 120_000 },
  async (release) => {
    const directory = copyDirectory(fixturePath(release, "n1"));
    const find = (text: string): readonly string[] => readRows(directory).filter((row) => row.includes(text));
    const left = SUBJECTS.filter((subject) => find(subject).length > 0);
    expect(left).toContain("acme");
    if (fixturesSince("1.1.0").includes(release)) expect([left, find("umbrella")]).toEqual([SUBJECTS, []]);
    expect(TRACES.flatMap(find)).not.toEqual([]);
    await withStore(directory, async (store) => {
      await readPromised(store);
      const eraser = new Eraser(store);
      // Taking a snapshot flushes the rows, and verifies each of them and the digest.
      const settle = (time?: number): Promise<unknown> =>
        eraser.commit([], time).then(() => store.takeSnapshot());
      await settle();
      expect(await eraser.erase("acm")).toMatchObject({ state: "done", found: { parts: [] } });
      for (let subject = left.shift(); subject !== undefined; subject = left.shift()) {
        const others = left.map(find);
        expect(await eraser.erase(subject)).toMatchObject({ state: "done" });
        await settle();
        expect([subject, ...TRACES].flatMap(find)).toEqual([]);
        expect(left.map(find)).toEqual(others);
      }
      // A timer that an erasure has left would now miss its period or its plan.
      await settle(START_MS + 1_000 * DAY_MS);
    });
  },
);
