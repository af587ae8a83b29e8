import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import Sqlite from "better-sqlite3";
import { afterEach, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { BACKUP_SETTING, describeLog, parseSchedule } from "../../src/api/streams/backup.ts";
import { crc32c, defined, NEWEST_VERSION, versionFormats } from "../../src/base/index.ts";
import type { NodeMeasures } from "../../src/node/service/index.ts";
import { chainHash, type Entry, type EntryBody, index, nodeId, term } from "../../src/raft/index.ts";
import { decodeChangedValue } from "../../src/state-machine/features/changes/codec.ts";
import { decodePayload, encodePayload, type Payload, payloadFormat } from "../../src/state-machine/index.ts";
import { IdentityFile, initIdentity } from "../../src/store/directory/identity.ts";
import { openStore } from "../../src/store/directory/open.ts";
import { EntryFailure } from "../../src/store/entry-failure.ts";
import { NewerFormatError } from "../../src/store/errors.ts";
import { loadIdentity, type NodeStore, openDirectory } from "../../src/store/index.ts";
import { decodeManifest, encodeManifest } from "../../src/store/snapshots/snapshot-manifest.ts";
import type { Identity, LocalSnapshot } from "../../src/store/types.ts";
import { FIXTURES, type Fixture, fixturePath, fixturesSince } from "../fixtures/data.ts";
import { add, item } from "../state-machine/generators/commands.ts";
import { check, DAY_MS, START_MS, WINDOW_ALGORITHMS } from "../state-machine/generators/limiter-commands.ts";
import { form, increments, MEMBERS } from "./formed-directory.ts";
import { temporaryDirectory } from "./real-log.ts";

/** What `expected.json` says. */
interface Expected {
  readonly identity: Identity;
  readonly base: { readonly index: number; readonly chain: number };
  readonly applied: number;
  readonly last: number;
  readonly totals: { readonly digest: number; readonly sessions: number };
  readonly counters: Readonly<Record<string, readonly [string, number]>>;
}

let directory: ReturnType<typeof temporaryDirectory>;
let data: string;
const stores: NodeStore[] = [];
beforeEach(() => {
  directory = temporaryDirectory();
  data = join(directory.path, "n1");
});
afterEach(async () => {
  for (const store of stores.splice(0)) await store.close().catch(() => undefined);
  directory.remove();
});

async function openAt(path: string, clusterId: string): Promise<NodeStore> {
  const found = await openDirectory({ directory: path, clusterId, id: nodeId("n1"), members: MEMBERS });
  return await found.openStore({ onFailure: () => undefined });
}

async function open(clusterId: string): Promise<NodeStore> {
  const store = await openAt(data, clusterId);
  stores.push(store);
  return store;
}

function copyFixture(release: Fixture): Expected {
  cpSync(fixturePath(release, "n1"), data, { recursive: true });
  return JSON.parse(readFileSync(fixturePath(release, "expected.json"), "utf8")) as Expected;
}

/** Opens a fixture once for a suite whose tests only read, because starting a store takes most of their time. */
function shareFixture(release: Fixture): () => NodeStore {
  let store: NodeStore;
  beforeAll(async () => {
    const copy = temporaryDirectory();
    cpSync(fixturePath(release, "n1"), copy.path, { recursive: true });
    store = await openAt(copy.path, "fixture");
    return () => store.close().finally(() => copy.remove());
  });
  return () => store;
}

async function countersOf(store: NodeStore): Promise<Record<string, readonly [string, number]>> {
  const list = { kind: "list", prefix: "", after: undefined, limit: 1_000 } as const;
  const { answers } = await store.query([list]);
  const rows = answers[0]?.kind === "list" ? answers[0].rows : [];
  return Object.fromEntries(rows.map(({ key, value, revision }) => [key, [String(value), revision]]));
}

/** Applies the last entry of the fixture, and then a new one. */
async function applyAfterLog(
  store: NodeStore,
  payload: Pick<Payload, "items" | "workLimit" | "time">,
): Promise<void> {
  const last = defined(store.recovered.entries.at(-1), "test: the log has entries");
  const bytes = encodePayload({
    format: payloadFormat(NEWEST_VERSION),
    elapsed: 1,
    time: START_MS,
    ...payload,
  });
  const body: EntryBody = { kind: "command", data: bytes, crc: crc32c(bytes) };
  const id = { index: index(last.index + 1), term: last.term };
  const entry: Entry = { ...id, ...body, chain: chainHash(last.chain, id, body) };
  await store.write({ seq: 1, append: [entry] });
  await store.apply([last, entry], false);
}

function hasBudgets(release: Fixture): boolean {
  return fixturesSince("4.0.0").includes(release);
}

function countHeldCounters(release: Fixture): number {
  if (hasBudgets(release)) return 7;
  return { "0.4.0": 2, "0.5.0": 4, "0.6.0": 5, "0.7.0": 5 }[release.version] ?? 6;
}

/** The newest record comes first. */
async function readChanges(store: NodeStore) {
  const [answer] = (await store.query([{ kind: "changeRecords", limit: 1_000 }])).answers;
  return (answer?.kind === "changeRecords" ? answer.records : []).map((record) => {
    const [before, after] = [record.before, record.after].map((value) =>
      value === undefined ? undefined : decodeChangedValue(record.kind, value),
    );
    return { ...record, before, after };
  });
}

async function refusal(promise: Promise<unknown>): Promise<Error> {
  const error = await promise.then(
    () => undefined,
    (caught: unknown) => caught,
  );
  expect(error).toBeInstanceOf(Error);
  return error as Error;
}

describe.each(FIXTURES)("a data directory written by release $version", { timeout: 180_000 }, (release) => {
  it("yields the counters and totals that the release recorded when state.db is rebuilt from the snapshot and the log", async () => {
    const expected = copyFixture(release);
    rmSync(join(data, "state.db"));
    const store = await open("fixture");
    expect(store.recovered.applied).toBe(expected.base.index);
    await store.apply(store.recovered.entries.slice(0, -1), false);
    expect(await countersOf(store)).toEqual(expected.counters);
    expect(await store.totals()).toMatchObject(expected.totals);
  });

  it("opens with all its counters, accepts new increments, and survives a snapshot and a restart", async () => {
    const expected = copyFixture(release);
    expect(Object.keys(expected.counters).length).toBeGreaterThan(8);
    expect(await loadIdentity(data)).toEqual(expected.identity);
    const store = await open("fixture");
    const { recovered } = store;
    expect(recovered).toMatchObject({ applied: expected.applied, base: expected.base, tornBytes: 0 });
    expect(recovered.snapshot).toEqual(recovered.base);
    expect(recovered.entries.at(-1)?.index).toBe(expected.last);
    expect(recovered.base.configuration.removed).toEqual([]);
    expect(await countersOf(store)).toEqual(expected.counters);
    expect(await store.totals()).toMatchObject(expected.totals);
    expect(await store.verifySnapshot(recovered.base)).toBe(true);
    await store.apply(recovered.entries.slice(-1), false);
    const [before] = expected.counters["run:1"] ?? ["0"];
    expect((await countersOf(store))["run:1"]?.[0]).toBe(String(BigInt(before) + 1_000n));
    const last = recovered.entries.at(-1) as Entry;
    const more = increments(last, 5, 3);
    const hardState = { term: term(3), vote: undefined, commit: index(last.index + 5) };
    await store.write({ seq: 1, hardState, append: more });
    await store.apply(more, false);
    const { meta } = await store.takeSnapshot();
    await store.write({ seq: 2, append: [], compact: meta });
    await store.close();
    const again = await open("fixture");
    expect(again.recovered).toMatchObject({ base: meta, applied: last.index + 5, entries: [] });
    expect((await countersOf(again))["hits"]?.[0]).toBe("5");
  });
});

describe.each(fixturesSince("0.4.0"))(
  "the current store, reading data written by release $version,",
  { timeout: 180_000 },
  (release) => {
    const store = shareFixture(release);

    it("decodes the last log entry in that release's payload format", async () => {
      const entry = store().recovered.entries.at(-1);
      const { payload } = versionFormats(release.clusterVersion);
      expect(entry?.kind === "command" && decodePayload(entry.data).format).toBe(payload);
    });

    it.each(WINDOW_ALGORITHMS)(
      "answers a limit check on a %s rate-limit policy with the stored per-subject limit and usage",
      async (policy) => {
        const command = { operation: check({ policy, subject: "acme", cost: 1n }) };
        const { answers } = await store().query([{ kind: "limit", command }]);
        expect(answers).toMatchObject([{ outcome: { verdicts: [{ capacity: 70n, used: 13n }] } }]);
      },
    );

    it("returns the stored usage events and holds, including an event that arrived after its billing period had closed", async () => {
      const keys = ["orders", "billed:acme:2026-01-09", "billed:acme:2026-01-10"];
      const { answers } = await store().query(
        keys.map((key) => ({ kind: "statement", key, isNewestFirst: true, limit: 1 })),
      );
      expect(answers).toMatchObject([
        { row: { value: 20n, held: 4n }, recorded: { count: 4, amount: 16n }, events: [{ id: "order 80" }] },
        { row: { value: 15n }, recorded: { count: 3, amount: 15n }, events: [{ id: "call 60" }] },
        { row: { value: 5n, held: 5n }, events: [] },
      ]);
      const heldCounters = countHeldCounters(release);
      const closingPolicies = release.version === "0.4.0" ? 1 : hasBudgets(release) ? 3 : 2;
      expect(await store().totals()).toMatchObject({ heldCounters, closingPolicies });
    });

    it("returns the stored time zone, burst and start date of policies and per-subject overrides, and the usage of such a period", async () => {
      const subjects = ["plan", "bursty"].map((policy) => ({ policy, subject: "acme" }));
      const plan = {
        policy: { settings: { unit: "month", zone: "Europe/Berlin", anchor: "2025-12-15", keepMs: DAY_MS } },
        override: { settings: { max: 70n, zone: "Asia/Tokyo", anchor: "2025-12-31", enforce: false } },
      };
      const bursty = {
        policy: { settings: { burst: 8n, enforce: false } },
        override: { settings: { burst: 9n } },
      };
      expect((await store().query([{ kind: "rules", subjects }])).answers).toMatchObject([
        { rules: [plan, bursty] },
      ]);
      expect((await countersOf(store()))["plan:acme:2025-12@31T000000"]?.[0]).toBe("6");
    });

    it("returns the stored values of a Redis hash, a string and a float", async () => {
      const { answers } = await store().query(
        ["bucket", "text", "spend"].map((key) => ({ kind: "get", key })),
      );
      expect(answers).toMatchObject(
        ["h\0\x06tokens\0\x034.5", "s007", "s0.25"].map((small) => ({ smallRow: { small } })),
      );
    });
  },
);

describe.each(fixturesSince("0.5.0"))(
  "the current store, reading plans written by release $version,",
  { timeout: 180_000 },
  (release) => {
    const store = shareFixture(release);
    const lowNotices = release.version === "0.5.0" ? [] : [{ policy: "metered", subject: "initech" }];
    const subscriber = { policy: "tokens", subject: "acme" };

    it("returns the stored plans, a scheduled plan change, credit grants, quota alerts and an occupied concurrency slot", async () => {
      const { answers } = await store().query([
        { kind: "plans", subject: "acme" },
        { kind: "grants", ...subscriber, page: { after: "", limit: 10 } },
        { kind: "grants", ...subscriber, subject: "globex", page: { after: "", limit: 10 } },
        // The later notices of 1.1.0 have their own test.
        { kind: "notices", after: 0, limit: fixturesSince("1.1.0").includes(release) ? 4 : 10 },
        { kind: "limit", command: { operation: check({ policy: "jobs", subject: "acme", cost: 0n }) } },
      ]);
      expect(answers).toMatchObject([
        { plans: [{ name: "free" }, { name: "pro" }], assignment: { plan: "pro", next: { plan: "free" } } },
        { grants: [{ id: "welcome", amount: 12n, left: 0n }] },
        {
          grants: [
            { id: "mistake", isVoided: true },
            { id: "top-up", amount: 100n, left: 100n },
          ],
        },
        { notices: [{ percent: 50 }, { percent: 100 }, { percent: undefined }, ...lowNotices] },
        { outcome: { verdicts: [{ capacity: 2n, used: 1n }] } },
      ]);
    });

    it("lists the one customer that the release assigned to the plan pro", async () => {
      const ranges = [{ table: "plans", set: "subjects", prefix: ":", start: "" }] as const;
      const page = { ranges, seesAll: true, after: undefined, limit: 9, examinedMax: 9 };
      const { answers } = await store().query([{ kind: "subjects", plan: "pro", time: 0, ...page }]);
      expect(answers).toMatchObject([{ subjects: ["acme"], more: false }]);
    });

    it("returns a month's invoice amounts as stored: usage, held amount, spent credit, overage and subtotals per label", async () => {
      const [rules] = (await store().query([{ kind: "rules", subjects: [subscriber] }])).answers;
      const policy = defined(rules?.kind === "rules" ? rules.rules[0]?.policy : undefined, "test: it exists");
      const from = Date.parse("2026-01-01");
      const until = Date.parse("2026-02-01");
      const periods = [{ subject: "acme", key: "tokens:acme:2026-01", from, until, used: 0n, held: 0n }];
      const query = {
        kind: "periodLimits",
        policy,
        periods,
        groupBy: "label",
        ends: [until, until],
      } as const;
      const subtotals = new Map([
        ["large", 27n],
        ["small", 18n],
      ]);
      expect((await store().query([query])).answers).toMatchObject([
        { amounts: [{ used: 45n, held: 4n, max: 30n, granted: 12n, overage: 3n, subtotals }] },
      ]);
    });
  },
);

describe.each(fixturesSince("0.6.0"))(
  "the current store, reading customers written by release $version,",
  { timeout: 180_000 },
  (release) => {
    it("returns a stored subscription with its dates, an overage limit, an occupied seat, a blocked subject and a webhook", async () => {
      copyFixture(release);
      const store = await open("fixture");
      const subject = "initech";
      const { answers } = await store.query([
        { kind: "plans", subject },
        { kind: "rules", subjects: [{ policy: "metered", subject }] },
        { kind: "limit", command: { operation: check({ policy: "jobs", subject, cost: 0n }) } },
        { kind: "limit", command: { operation: check({ policy: "login", subject, cost: 0n }) } },
        { kind: "settings" },
      ]);
      const settings = new Map([["webhook:shop", expect.stringContaining("whsec_AAAA")]]);
      if (fixturesSince("0.8.0").includes(release)) settings.set("backup", expect.any(String));
      expect(answers).toMatchObject([
        {
          assignment: { plan: "free", asOf: START_MS + 100, next: { anchor: "2026-01-20", newPeriod: true } },
        },
        { rules: [{ policy: { settings: { maxOverage: 4n, notifyBelow: 3n } } }] },
        { outcome: { verdicts: [{ used: 1n, resetAt: undefined }] } },
        { outcome: { verdicts: [{ blockedUntil: START_MS + 162 + DAY_MS }] } },
        { settings },
      ]);
    });
  },
);

describe.each(fixturesSince("0.7.0"))(
  "the current store, reading billing corrections written by release $version,",
  { timeout: 180_000 },
  (release) => {
    it("finds the overage that became billable again when a credit grant was voided", async () => {
      copyFixture(release);
      const store = await open("fixture");
      const subject = "hooli";
      const [rules] = (await store.query([{ kind: "rules", subjects: [{ policy: "billed", subject }] }]))
        .answers;
      const policy = defined(rules?.kind === "rules" ? rules.rules[0]?.policy : undefined, "test: it exists");
      const from = Date.parse("2026-01-10");
      const until = Date.parse("2026-01-11");
      const periods = [{ subject, key: "billed:hooli:2026-01-10", from, until, used: 0n, held: 0n }];
      const { answers } = await store.query([
        { kind: "periodLimits", policy, periods, ends: [until, until] },
      ]);
      expect(answers).toMatchObject([{ amounts: [{ max: 50n, granted: 0n, overage: 6n }] }]);
    });

    it("does not count an increment again that was stored under a restricted API token and is retried without the token", async () => {
      copyFixture(release);
      const store = await open("fixture");
      await applyAfterLog(store, {
        items: [item(add("views"), { kind: "key", key: "view", isRetry: true })],
      });
      expect((await countersOf(store))["views"]?.[0]).toBe("1");
    });
  },
);

describe.each(fixturesSince("0.8.0"))(
  "the current store, reading overdue work written by release $version,",
  { timeout: 180_000 },
  (release) => {
    it("releases the expired holds that a set has overridden, and keeps the value of the set", async () => {
      copyFixture(release);
      const store = await open("fixture");
      const heldCounters = countHeldCounters(release);
      expect(await store.totals()).toMatchObject({ heldCounters, overriddenCounters: 1 });
      await applyAfterLog(store, { items: [], workLimit: 10_000 });
      expect(await store.totals()).toMatchObject({ heldCounters: heldCounters - 1, overriddenCounters: 0 });
      expect((await countersOf(store))["tickets"]?.[0]).toBe("50");
    });

    it("returns the time at which a scheduled backup was due, and the time of a later one-off backup", async () => {
      copyFixture(release);
      const [answer] = (await (await open("fixture")).query([{ kind: "settings" }])).answers;
      const stored = answer?.kind === "settings" ? answer.settings.get(BACKUP_SETTING) : undefined;
      expect(parseSchedule(stored)).toEqual({ due: START_MS, oneOff: START_MS + 200 });
    });
  },
);

describe.each(fixturesSince("1.1.0"))(
  "the current store, reading erasures and applied expiries written by release $version,",
  { timeout: 180_000 },
  (release) => {
    const store = shareFixture(release);

    it("finds nothing of an erased subject, and only the plan of a subject whose erasure was interrupted", async () => {
      const [answer] = (await store().query([{ kind: "policies", withDeleted: true }])).answers;
      const policies = answer?.kind === "policies" ? answer.policies : [];
      const { answers } = await store().query([
        ...["umbrella", "wayne"].map(
          (subject) => ({ kind: "inventory", subject, policies, limit: 9 }) as const,
        ),
        { kind: "plans", subject: "wayne" },
      ]);
      expect(answers).toMatchObject([
        { parts: [] },
        { parts: [{ policy: undefined }] },
        { assignment: { plan: "free" } },
      ]);
    });

    it("returns the serial that has outdated the calendar of an erased subject", async () => {
      const subjects = [{ policy: "storage", subject: "umbrella" }];
      expect((await store().query([{ kind: "rules", subjects }])).answers).toMatchObject([
        { rules: [{ policy: { overrides: 0, erased: 31 }, override: undefined }] },
      ]);
    });

    it("returns blanks for the notices of erased subjects, so that the next notice keeps its serial", async () => {
      // From 3.0.0 on, the notices of further grants follow.
      const limit = fixturesSince("3.0.0").includes(release) ? 4 : 10;
      expect((await store().query([{ kind: "notices", after: 4, limit }])).answers).toMatchObject([
        {
          notices: [
            ...[5, 6].map((serial) => ({ serial, policy: "", subject: "" })),
            { serial: 7, subject: "soylent" },
            ...(release.version === "1.1.0" ? [] : [{ serial: 8, subject: "stark" }]),
          ],
        },
      ]);
    });

    it("returns the applied expiries, no counter whose applied expiry had passed, and no expiry for an unlisted period", async () => {
      const days = ["2025-12-01", "2025-12-02", "2026-01-08", "2026-01-09", "2026-01-10"];
      const { answers } = await store().query(
        days.map((day) => ({ kind: "get", key: `storage:soylent:${day}` })),
      );
      const rows = answers.map((answer) => (answer.kind === "get" ? answer.row : undefined));
      expect(rows.map((row) => row && [row.value, row.expiresAt])).toEqual([
        undefined,
        undefined,
        [3n, undefined],
        [3n, Date.parse("2026-01-10") + 30 * DAY_MS],
        [10n, Date.parse("2026-01-11") + 30 * DAY_MS],
      ]);
    });
  },
);

describe.each(fixturesSince("2.0.0"))(
  "the current store, reading late changes written by release $version,",
  { timeout: 180_000 },
  (release) => {
    const store = shareFixture(release);

    it("returns the subject mode, the excess in a sliding window, and the overage after a dated grant", async () => {
      const subjects = ["guests", "billed"].map((policy) => ({ policy, subject: "stark" }));
      const [answer] = (await store().query([{ kind: "rules", subjects }])).answers;
      const [guests, billed] = answer?.kind === "rules" ? answer.rules : [];
      expect(guests?.policy?.settings.subjects).toBe("auto");
      const policy = defined(billed?.policy, "test: it exists");
      const from = Date.parse("2026-01-10");
      const until = Date.parse("2026-01-11");
      const periods = [{ subject: "stark", key: "billed:stark:2026-01-10", from, until, used: 0n, held: 0n }];
      const { answers } = await store().query([
        { kind: "limit", command: { operation: check({ policy: "sliding", subject: "stark", cost: 0n }) } },
        { kind: "periodLimits", policy, periods, ends: [until, until] },
      ]);
      expect(answers).toMatchObject([
        { outcome: { verdicts: [{ used: 9n }] } },
        { amounts: [{ used: 56n, max: 50n, granted: 4n, overage: 2n }] },
      ]);
    });
  },
);

describe.each(fixturesSince("3.0.0"))(
  "the current store, reading changes and repairs written by release $version,",
  { timeout: 180_000 },
  (release) => {
    const store = shareFixture(release);

    async function readExports(subject: string) {
      const [rules] = (await store().query([{ kind: "rules", subjects: [{ policy: "exports", subject }] }]))
        .answers;
      const policy = defined(rules?.kind === "rules" ? rules.rules[0]?.policy : undefined, "test: it exists");
      const from = Date.parse("2026-01-10");
      const until = Date.parse("2026-01-11");
      const periods = [{ subject, key: `exports:${subject}:2026-01-10`, from, until, used: 0n, held: 0n }];
      const query = {
        kind: "periodLimits",
        policy,
        periods,
        groupBy: "label",
        ends: [until, until],
      } as const;
      const [answer] = (await store().query([query])).answers;
      return answer?.kind === "periodLimits" ? answer.amounts[0] : undefined;
    }

    it("returns the history of changes, with authors, reasons and the values before and after", async () => {
      // The records of globex from 4.0.0 on have their own test.
      const records = (await readChanges(store())).filter(
        ({ subject, kind }) => subject !== "globex" || (kind !== "budget" && kind !== "reset"),
      );
      expect([...new Set(records.map(({ kind }) => kind))].sort().join(" ")).toBe(
        "appliedExpiry assignment erasure grant override plan policy rebill reset void webhook",
      );
      expect(records.filter(({ by, reason }) => by ?? reason)).toMatchObject([
        {
          kind: "rebill",
          by: "support",
          reason: "ticket 7",
          subject: "tyrell",
          before: { included: 15n, overage: 0n },
          after: { included: 10n, overage: 5n },
        },
        { kind: "policy", by: undefined, reason: "typo", before: { max: 1_000n }, after: { max: 10n } },
        { kind: "policy", by: "deploy", reason: undefined, before: { max: 10n }, after: { max: 1_000n } },
      ]);
    });

    it.for([
      ["the overage that a mistaken limit has written off", "cyberdyne", { overage: 0n, aboveLimit: 5n }],
      ["the overage that a rebill has brought back", "tyrell", { overage: 5n, aboveLimit: 0n }],
      ["the overage that a withdrawn upgrade has written off", "oscorp", { overage: 0n, aboveLimit: 6n }],
      ["the credit that an increment has spent", "aperture", { used: 14n, granted: 3n, overage: 1n }],
      ["the overage that an expired grant has paid", "vandelay", { used: 15n, granted: 4n, overage: 1n }],
    ] as const)("returns %s", async ([, subject, amounts]) => {
      expect(await readExports(subject)).toMatchObject({ max: 10n, ...amounts });
    });

    it("returns subtotals for 1,000 labels, and one for the other labels", async () => {
      const subtotals = (await readExports("weyland"))?.subtotals;
      expect([subtotals?.size, subtotals?.get("1000"), subtotals?.get(null)]).toEqual([1_001, 1n, 2n]);
    });

    it("returns a backup schedule's report of its log", async () => {
      const [answer] = (await store().query([{ kind: "settings" }])).answers;
      const stored = answer?.kind === "settings" ? answer.settings.get(BACKUP_SETTING) : undefined;
      const log = describeLog(stored, { status: {} } as NodeMeasures);
      expect(log).toEqual({ lagMs: expect.any(Number), selfTestMs: 40 });
      expect(log?.lagMs).toBeLessThanOrEqual(Date.now() - START_MS);
    });

    it("does not count an excess again whose ID a fixed window remembers", async () => {
      copyFixture(release);
      const own = await open("fixture");
      const excess = { subject: "tyrell", event: "slow job", cost: 9n };
      const repeat = check({ ...excess, policy: "fixed" }, { ...excess, policy: "sliding", reserved: 2n });
      await applyAfterLog(own, { items: [item({ ...repeat, isUsage: true })] });
      const operation = check({ policy: "sliding", subject: "tyrell", cost: 0n });
      expect((await own.query([{ kind: "limit", command: { operation } }])).answers).toMatchObject([
        { outcome: { verdicts: [{ used: 7n }] } },
      ]);
    });
  },
);

describe.each(fixturesSince("4.0.0"))(
  "the current store, reading measures and budgets written by release $version,",
  { timeout: 180_000 },
  (release) => {
    const store = shareFixture(release);
    const subject = "globex";
    const labels = ["model=mini", "project=web"];

    async function readPolicy(policy: string) {
      const [answer] = (await store().query([{ kind: "rules", subjects: [{ policy, subject }] }])).answers;
      return defined(answer?.kind === "rules" ? answer.rules[0]?.policy : undefined, "test: it exists");
    }

    async function readStatement(policy: string, day = "2026-01-10", from: NodeStore = store()) {
      const key = `${policy}:${subject}:${day}`;
      return (await from.query([{ kind: "statement", key, isNewestFirst: false, limit: 9 }])).answers[0];
    }

    it.for([
      ["users", { measure: "distinct" }],
      ["seats", { measure: "peak" }],
      ["traffic", { keepEventsMs: 5 * DAY_MS }],
      ["spend", { labels: ["project"] }],
    ] as const)("returns the settings of the policy %s", async ([policy, settings]) => {
      expect(await readPolicy(policy)).toMatchObject({ settings });
    });

    it("returns each distinct ID once, and the readings of a peak", async () => {
      expect(await readStatement("users")).toMatchObject({
        row: { value: 2n },
        events: [{ id: "ada" }, { id: "bob" }],
      });
      expect(await readStatement("seats")).toMatchObject({
        row: { value: 8n },
        events: [
          { requested: 5n, by: 5n },
          { requested: 8n, by: 3n },
          { requested: 6n, by: 0n },
        ],
      });
    });

    it("returns the total of a period that has dropped its events, and drops those of another period when its timer is due", async () => {
      const dropped = { recorded: { count: 1, amount: 4n }, dropped: 1, events: [] };
      expect(await readStatement("traffic", "2026-01-01")).toMatchObject(dropped);
      expect(await readStatement("traffic")).toMatchObject({ events: [{ id: "download 0" }] });
      copyFixture(release);
      const own = await open("fixture");
      await applyAfterLog(own, { items: [], workLimit: 1_000_000, time: START_MS + 6 * DAY_MS });
      expect(await readStatement("traffic", "2026-01-10", own)).toMatchObject(dropped);
    });

    it("returns the labels of events, the sum of a label, and budgets with their recorded and held amounts", async () => {
      expect(await readStatement("spend")).toMatchObject({ events: [{ labels }, { labels }] });
      const key = "spend:globex:2026-01-10";
      const from = Date.parse("2026-01-10");
      const until = Date.parse("2026-01-11");
      const { answers } = await store().query([
        {
          kind: "periodLimits",
          policy: await readPolicy("spend"),
          periods: [{ subject, key, from, until, used: 0n, held: 0n }],
          groupBy: { name: "model" },
          ends: [until, until],
        },
        { kind: "budgets", policy: "spend", subject, key, limit: 9 },
      ]);
      const budgets = [
        { name: "project=web", max: 10n, notifyAt: [50], used: 6n, held: 3n },
        { name: "total", max: 50n, used: 6n, held: 3n },
      ];
      expect(answers).toMatchObject([
        { amounts: [{ subtotals: new Map([["mini", 6n]]), unlabelled: 0n }] },
        { page: { budgets } },
      ]);
    });

    it("returns the thresholds and the refusals that a quota and a budget have reported", async () => {
      const notices = [
        { policy: "users", percent: 100 },
        { policy: "users", used: 2n, left: 0n, cost: 1n },
        { policy: "spend", budget: "project=web", percent: 50 },
        { policy: "spend", budget: "project=web", used: 6n, left: 4n, cost: 5n },
      ];
      const { answers } = await store().query([{ kind: "notices", after: 9, limit: 9 }]);
      expect(answers).toMatchObject([{ notices }]);
    });

    it("returns the records of a lifted block, a reset with a reason, dropped events and budgets", async () => {
      const records = await readChanges(store());
      expect(records.find(({ kind }) => kind === "appliedExpiry")).toMatchObject({ after: { dropped: 1 } });
      expect(records.filter((record) => record.subject === subject).slice(0, 4)).toMatchObject([
        { kind: "reset", policies: ["login"], before: { blockedUntil: START_MS + 249 + DAY_MS } },
        { kind: "reset", by: "support", reason: "ticket 8", before: { used: 4n }, after: { used: 0n } },
        { kind: "budget", name: "total", after: { max: 50n } },
        { kind: "budget", name: "project=web", after: { max: 10n, notifyAt: [50] } },
      ]);
    });

    it("returns the request that has ended a period, and that a change of plan was scheduled after the sign-up", async () => {
      const counters = [{ subject: "nakatomi", name: "2026-01" }];
      const { answers } = await store().query([
        { kind: "storedPeriods", policy: await readPolicy("tokens"), counters, needsNext: false },
        { kind: "plans", subject: "nakatomi" },
      ]);
      expect(answers).toMatchObject([
        { periods: [{ ending: [START_MS + 252, START_MS + 253] }] },
        { assignment: { hasLaterNext: true } },
      ]);
    });
  },
);

describe("data written by a newer version", { timeout: 180_000 }, () => {
  /** A node with a snapshot, stopped. */
  async function stopped(): Promise<Identity> {
    const identity = await form(data, "n1");
    const store = await openStore({ directory: data, identity });
    const entries = increments(store.recovered.base, 5);
    const hardState = { term: term(1), vote: undefined, commit: index(5) };
    await store.write({ seq: 1, hardState, append: entries });
    await store.apply(entries, false);
    await store.takeSnapshot();
    await store.close();
    return identity;
  }

  it("is rejected as a newer format: identity.json, including that of a joining node", async () => {
    await stopped();
    const path = join(data, "identity.json");
    for (const text of ['{ "format": 14, "anything": [] }', '{ "format": 14, "joining": true }']) {
      writeFileSync(path, text);
      expect((await refusal(open("c1"))).message).toBeMessage("identity format newer");
    }
  });

  it("is rejected as a newer format: state.db", async () => {
    const identity = await stopped();
    const database = new Sqlite(join(data, "state.db"));
    database.pragma("user_version = 8");
    database.close();
    const error = await refusal(openStore({ directory: data, identity }));
    expect(error).toBeInstanceOf(NewerFormatError);
    expect(error.message).toBeMessage("upgraded state format newer");
  });

  it("is rejected as a newer format: a snapshot manifest", async () => {
    const identity = await stopped();
    const folder = join(data, "snapshots");
    const manifest = readdirSync(folder).find((name) => name.endsWith(".json")) ?? "";
    writeFileSync(join(folder, manifest), '{ "format": 2 }');
    const error = await refusal(openStore({ directory: data, identity }));
    expect(error).toBeInstanceOf(NewerFormatError);
    expect(error.message).toBeMessage("upgraded manifest format newer");
  });

  it("is rejected as a newer format: a log segment", async () => {
    const identity = await stopped();
    const path = join(data, "log", "00000000000000000001.wal");
    const segment = readFileSync(path);
    segment.writeUInt32LE(2, 8);
    segment.writeUInt32LE(crc32c(segment.subarray(0, 76)), 76);
    writeFileSync(path, segment);
    const error = await refusal(openStore({ directory: data, identity }));
    expect(error).toBeInstanceOf(NewerFormatError);
    expect(error.message).toBeMessage("upgraded log format newer");
  });

  it("is rejected as a newer format: the payload of a replicated entry", async () => {
    const store = await openStore({ directory: data, identity: await form(data, "n1") });
    stores.push(store);
    const known = encodePayload({ elapsed: 1, items: [] });
    // MessagePack: an array whose first element is the format.
    const body: EntryBody = { kind: "command", data: Uint8Array.of(...known), crc: 0 };
    body.data[1] = 14;
    const made = { ...body, crc: crc32c(body.data) };
    const id = { index: index(1), term: term(1) };
    const entry: Entry = { ...id, ...made, chain: chainHash(0, id, made) };
    await store.write({ seq: 1, hardState: { ...id, vote: undefined, commit: index(0) }, append: [entry] });
    const error = await refusal(store.apply([entry], false));
    expect(error).toBeInstanceOf(EntryFailure);
    expect(error.message).toBeMessage("payload format newer", entry.chain);
  });

  it("keeps its unknown fields when identity.json is rewritten", async () => {
    const options = { directory: data, clusterId: "c1", id: nodeId("n1"), members: MEMBERS };
    await initIdentity(options);
    const path = join(data, "identity.json");
    const text = readFileSync(path, "utf8")
      .replace(/"format": \d+,/, '$& "zone": { "name": "west" },')
      .replace('"id": "n2",', '"id": "n2", "weight": 3,');
    writeFileSync(path, text);
    const identity = await loadIdentity(data);
    if (identity === undefined) throw new Error("it was initialised");
    const file = new IdentityFile(data, identity);
    await file.pinMember(nodeId("n2"), "2".repeat(32));
    await file.pinMember(nodeId("n3"), "3".repeat(32));
    await file.form();
    const written = JSON.parse(readFileSync(path, "utf8")) as { members: unknown[] };
    expect(written).toMatchObject({ zone: { name: "west" }, formed: true });
    expect(written.members[1]).toMatchObject({ id: "n2", weight: 3, incarnation: "2".repeat(32) });
    expect(existsSync(join(data, "log"))).toBe(true);
  });

  it("keeps its unknown fields in a snapshot manifest, whose checksum covers them", async () => {
    const identity = await stopped();
    const folder = join(data, "snapshots");
    const name = readdirSync(folder).find((file) => file.endsWith(".json")) ?? "";
    const snapshot = decodeManifest(name, readFileSync(join(folder, name)));
    const later = { ...snapshot.manifest, zone: "west" };
    const bytes = encodeManifest({ ...snapshot, manifest: later } satisfies LocalSnapshot);
    writeFileSync(join(folder, name), bytes);
    const found = decodeManifest(name, bytes);
    expect(found.manifest).toEqual(later);
    expect(encodeManifest(found)).toEqual(bytes);
    await (await openStore({ directory: data, identity })).close();
    const damaged = Buffer.from(bytes).toString().replace("west", "east");
    expect(() => decodeManifest(name, Buffer.from(damaged))).toThrow(
      expect.toBeMessage("upgraded manifest checksum wrong"),
    );
  });
});
