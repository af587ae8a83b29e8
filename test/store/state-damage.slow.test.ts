import { copyFileSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import Sqlite from "better-sqlite3";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { Prng } from "../../src/base/index.ts";
import { STATE_ADVICE, stateFailure } from "../../src/store/errors.ts";
import { StateDatabase } from "../../src/store/state/state-database.ts";
import { StateStore } from "../../src/store/state/state-store.ts";
import { add, item } from "../state-machine/generators/commands.ts";
import { check, putOverride, putPolicy } from "../state-machine/generators/limiter-commands.ts";
import { assign, putPlan } from "../state-machine/generators/plan-commands.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

let directory = "";
let path = "";

beforeEach(() => {
  directory = makeDirectory();
  path = join(directory, "state.db");
});

afterEach(() => removeDirectory(directory));

/** The state as the worker has it, without the thread. */
function openHere(clusterId: string = CLUSTER): StateDatabase {
  return new StateDatabase({ path, clusterId, initial: INITIAL, walBytesMax: 1_048_576 });
}

function fill(): void {
  const state = openHere();
  const log = new LogMaker(20);
  const limiter = [
    putPolicy("p", { max: 5n, algorithm: "sliding", windowMs: 1_000 }),
    putOverride("p", "s", { max: 6n }),
    check({ policy: "p", subject: "s", cost: 1n }),
    putPlan("pro", { p: { max: 7n } }),
    assign("s", { plan: "pro" }),
    check({ key: "labelled", rule: { max: 5n, algorithm: "fixed" }, cost: 1n, event: "e", label: "model" }),
    ...[5n, 6n].map((max) => putPolicy("monthly", { max, unit: "month" })),
    ...Array.from({ length: 20 }, (_, at) => add("metered", 1n, { once: `${at}`, event: {} })),
  ];
  state.apply(
    [...log.many(80), log.upgrade(6), log.commands(limiter.map((operation) => item(operation)))],
    false,
  );
  state.close();
}

/** Changes the file behind the program's back. */
function tamper(sql: string): void {
  const database = new Sqlite(path);
  database.exec(sql);
  database.close();
}

function failureOf(work: () => unknown): Error {
  try {
    work();
  } catch (error) {
    return stateFailure(path, "read", error);
  }
  throw new Error("it did not fail");
}

/** The bytes of `outcomes` with another one at `place`, counted from 1. */
function withByte(place: number): string {
  return `CAST(substr(outcomes, 1, ${place - 1}) || x'01' || substr(outcomes, ${place + 1}) AS BLOB) WHERE length(outcomes) > 0`;
}

describe("a damaged state.db", () => {
  it.each([
    [
      "an altered counter value",
      "UPDATE counters SET value = value + 1 WHERE key = (SELECT min(key) FROM counters)",
    ],
    [
      "an altered counter revision",
      "UPDATE counters SET revision = revision + 1 WHERE key = (SELECT min(key) FROM counters)",
    ],
    [
      "an altered counter key",
      "UPDATE counters SET key = key || 'x' WHERE key = (SELECT min(key) FROM counters)",
    ],
    ["a lost counter", "DELETE FROM counters WHERE key = (SELECT max(key) FROM counters)"],
    ["an altered deduplication ID", "UPDATE members SET member = member || 'x'"],
    ["a lost deduplication ID", "DELETE FROM members WHERE member = (SELECT max(member) FROM members)"],
    ["an altered idempotency record", "UPDATE outcomes SET fingerprint = fingerprint + 1"],
    ["a lost idempotency record", "DELETE FROM outcomes WHERE serial = (SELECT min(serial) FROM outcomes)"],
    ["an altered client session", "UPDATE sessions SET used_at = used_at + 1"],
    ["an altered cluster setting", "UPDATE settings SET value = value || 'x'"],
    ["a lost setting", "DELETE FROM settings WHERE name = (SELECT min(name) FROM settings)"],
    ["an altered policy", "UPDATE rules SET rule = x'c0' WHERE key = 'policies'"],
    ["a lost policy override", "DELETE FROM rules WHERE key <> 'policies'"],
    ["an altered sliding-window count", "UPDATE limit_states SET used = used + 1"],
    ["an altered sliding-window expiry", "UPDATE limit_states SET at = at + 1"],
    ["a lost sliding window", "DELETE FROM limit_states"],
    ["an altered history of limits", "UPDATE periods SET period = x'c0'"],
    ["a lost history of limits", "DELETE FROM periods"],
    ["an altered billing plan", "UPDATE plans SET plan = x'c0' WHERE key = 'plans'"],
    ["a lost plan assignment", "DELETE FROM plans WHERE key = 'subjects'"],
    ["a lost usage subtotal", "DELETE FROM event_subtotals"],
    ["an altered usage event", "UPDATE event_log SET event = x'c0' WHERE serial = 3"],
    ["a lost usage event", "DELETE FROM event_log WHERE serial = 3"],
    ["altered links between usage events", "UPDATE event_chains SET numbers = numbers || '.5'"],
    ["a zeroed filter of event IDs", "UPDATE event_runs SET part = zeroblob(16) WHERE number = 8"],
    ["a lost bucket of event IDs", "DELETE FROM event_runs WHERE number = 9"],
    ["undecodable results in a client session", "UPDATE sessions SET outcomes = x'c1'"],
    // Numbers are kept as doubles, and the hashes of 24 and 24.000001 are the same.
    ["a non-integer sequence number in a client session", `UPDATE sessions SET outcomes = ${withByte(8)}`],
    [
      "a non-integer request fingerprint in a client session",
      `UPDATE sessions SET outcomes = ${withByte(16)}`,
    ],
    ["an altered applied index", "UPDATE meta SET applied = applied + 1"],
    [
      "altered totals in its metadata",
      "UPDATE meta SET totals = replace(totals, 'revision\":', 'revision\":1')",
    ],
    ["no metadata row", "DELETE FROM meta"],
    ["another program's SQLite application ID", "PRAGMA application_id = 1"],
  ])("is rejected at open with a corruption error and advice if it has %s", (_name, sql) => {
    fill();
    tamper(sql);
    const failure = failureOf(() => openHere());
    expect(failure.name).toBe("CorruptionError");
    expect(failure.message).toContain("state.db: ");
    expect(failure.message).toContain(STATE_ADVICE);
  });

  it.each([
    [100, "refused"],
    [20_000, "opened without verifying each row"],
  ])(
    "with an altered counter and %i keys left in SQLite's WAL by a kill is %s, because only a large WAL skips the startup check",
    (keys, fate) => {
      const state = new StateDatabase({ path, clusterId: CLUSTER, initial: INITIAL, walBytesMax: 1e9 });
      state.apply([new LogMaker(20).adds("k".repeat(480), 0, keys)], false);
      state.flush();
      const row = "SELECT min(key) FROM counters";
      tamper(`PRAGMA wal_autocheckpoint = 0; UPDATE counters SET value = value + 1 WHERE key = (${row})`);
      // As a process leaves them that is killed.
      const killed = join(directory, "killed.db");
      for (const part of ["", "-wal"]) copyFileSync(path + part, killed + part);
      expect(statSync(killed).size).toBeLessThan(1_048_576);
      state.close();
      path = killed;
      const open = (): void => openHere().close();
      if (fate === "refused") expect(failureOf(open).name).toBe("CorruptionError");
      else open();
    },
  );

  it("makes a get or a list fail with an error that names the counter, if that counter's row is altered while the file is open", () => {
    fill();
    const state = openHere();
    const list = { kind: "list", prefix: "", after: undefined, limit: 1_000 } as const;
    const key = "hits3";
    // What was asked for lately is in memory.
    const answers = state.query([{ kind: "get", key: "hits4" }, list]).answers;
    expect(answers[0]).toMatchObject({ row: { key: "hits4" } });
    tamper(`UPDATE counters SET value = value + 1 WHERE key = '${key}'`);
    for (const query of [{ kind: "get", key } as const, list]) {
      expect(failureOf(() => state.query([query])).message).toBeMessage("counter row damaged", "hits3");
    }
    state.close();
  });

  it("is rejected at open with a corruption error if a random bit of a counter row is flipped", () => {
    fill();
    const whole = readFileSync(path);
    const kept = join(directory, "kept.db");
    copyFileSync(path, kept);
    const reader = new Sqlite(kept, { readonly: true });
    const used = reader
      .prepare<[], { pageno: number; pageoffset: number }>(
        "SELECT pageno FROM dbstat WHERE name = 'counters'",
      )
      .all();
    reader.close();
    const random = new Prng(21);
    let refused = 0;
    for (let round = 0; round < 60; round++) {
      const page = random.pick(used).pageno;
      // Cells are at the end of a page; the gap before them holds nothing.
      const at = page * 4_096 - random.between(1, 600);
      const bytes = Buffer.from(whole);
      bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << random.between(0, 7)), at);
      writeFileSync(path, bytes);
      expect(failureOf(() => openHere()).name).toBe("CorruptionError");
      refused += 1;
    }
    expect(refused).toBe(60);
    writeFileSync(path, whole);
    openHere().close();
  });

  it("is rejected if it is not a SQLite file or is truncated", () => {
    fill();
    const whole = readFileSync(path);
    for (const bytes of [
      Buffer.alloc(8_192, 7),
      whole.subarray(0, 4_096),
      whole.subarray(0, whole.length - 4_096),
    ]) {
      writeFileSync(path, bytes);
      expect(failureOf(() => openHere()).name).toBe("CorruptionError");
    }
  });
});

describe("opening state.db", () => {
  it("fails for a file of another cluster, and leaves the file usable", async () => {
    fill();
    const options = { path, clusterId: "other-cluster", initial: INITIAL };
    await expect(StateStore.open(options)).rejects.toMatchObject({
      name: "IdentityError",
      code: "otherCluster",
    });
    openHere().close();
  });

  it("fails for a file of a newer format, and leaves the file unchanged", async () => {
    fill();
    tamper("PRAGMA user_version = 8");
    const before = readFileSync(path);
    const options = { path, clusterId: CLUSTER, initial: INITIAL };
    await expect(StateStore.open(options)).rejects.toThrow(expect.toBeMessage("state format newer"));
    expect(readFileSync(path).equals(before)).toBe(true);
  });

  it("fails with an explanation if the directory does not exist", async () => {
    const options = { path: join(directory, "none", "state.db"), clusterId: CLUSTER, initial: INITIAL };
    await expect(StateStore.open(options)).rejects.toThrow(expect.toBeMessage("state not opened"));
  });
});
