/** Policies, overrides and limiter state in SQLite. */

import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import Sqlite from "better-sqlite3";
import { expect, it } from "vitest";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { type Operation, runQuery, type StateQuery } from "../../src/state-machine/index.ts";
import { openDirectory, restoreBackup, writeBackup } from "../../src/store/index.ts";
import type { StateStore } from "../../src/store/state/state-store.ts";
import { add, item } from "../state-machine/generators/commands.ts";
import {
  check,
  DAY_MS,
  putOverride,
  putPolicy,
  resetSubject,
  WINDOW_ALGORITHMS,
} from "../state-machine/generators/limiter-commands.ts";
import { requires } from "../support/capability.ts";
import { rangeEnds } from "../support/cases.ts";
import { checkOutRelease, RELEASE_0_4, RELEASE_0_5, RELEASE_0_6, RELEASE_3_0 } from "../support/released.ts";
import { SELF } from "./backup-source.ts";
import { directory, openSnapshots, openState, prepareSnapshotHome } from "./snapshot-home.ts";
import { LogMaker, replay } from "./state-log.ts";

prepareSnapshotHome();

const SUBJECTS = ["", "acme", "größe"];
const OPERATIONS: readonly Operation[] = WINDOW_ALGORITHMS.flatMap((policy) => [
  putPolicy(policy, { max: 5n, algorithm: policy, windowMs: DAY_MS }),
  putOverride(policy, "acme", { max: 2n ** 63n - 1n, enforce: false }),
  putOverride(policy, "", { max: 4n }),
  ...SUBJECTS.map((subject) => check({ policy, subject, cost: subject === "acme" ? 2n ** 62n : 3n })),
  resetSubject(policy, "größe"),
  check({ policy, subject: "größe", cost: 1n }),
]);
const QUERIES: readonly StateQuery[] = [
  { kind: "policies" },
  ...WINDOW_ALGORITHMS.flatMap((policy): StateQuery[] => [
    { kind: "overrides", policy, limit: 10 },
    {
      kind: "limit",
      command: { operation: check(...SUBJECTS.map((subject) => ({ policy, subject, cost: 2n }))) },
    },
  ]),
];

function readFormat(): unknown {
  const database = new Sqlite(join(directory, "state.db"), { readonly: true });
  try {
    return database.pragma("user_version", { simple: true });
  } finally {
    database.close();
  }
}

it.for(
  rangeEnds([
    { version: 5, emptyFormat: 1, format: 4 },
    { version: 6, emptyFormat: 5, format: 5 },
    { version: 7, emptyFormat: 6, format: 6 },
    { version: 8, emptyFormat: 6, format: 6 },
    { version: 9, emptyFormat: 6, format: 6 },
    { version: 10, emptyFormat: 6, format: 6 },
    { version: 11, emptyFormat: 6, format: 6 },
  ]),
)(
  "rate-limit policies and usage survive a restart, a snapshot and a backup, at cluster version $version",
  async ({ version, emptyFormat, format }) => {
    const log = new LogMaker(1);
    const plain = log.commands([item(add("a"))]);
    const upgrade = log.upgrade(version);
    const limiting = log.commands(OPERATIONS.map((operation) => item(operation)));
    const { table } = replay([plain, limiting]);
    const expected = QUERIES.map((query) => runQuery(table, query));
    expect(expected.at(-1)).toMatchObject({
      outcome: { verdicts: [{ used: 3n }, { used: 2n ** 62n }, { used: 1n }] },
    });
    const expectRows = async (state: Pick<StateStore, "query" | "totals">): Promise<void> => {
      expect((await state.query(QUERIES)).answers).toEqual(expected);
      expect(await state.totals()).toMatchObject({
        digest: table.totals().digest,
        ruleChanges: 9,
        limitStates: 7,
      });
    };

    const first = await openState();
    await first.apply([plain, upgrade], false);
    await first.close();
    expect(readFormat()).toBe(emptyFormat);
    const second = await openState();
    await second.apply([limiting], false);
    await second.close();
    expect(readFormat()).toBe(format);
    const restarted = await openState();
    await expectRows(restarted);

    const taken = await openSnapshots("taken");
    const manifest = await taken.take(restarted);
    const snapshot = taken.hold(manifest.meta) ?? "";
    const received = await openSnapshots("received");
    const incoming = await received.receive(manifest);
    await incoming.write(readFileSync(snapshot));
    expect(await incoming.finish()).toBe(true);
    const follower = await openState("follower.db");
    await follower.apply(
      [new LogMaker(2).commands([item(putPolicy("other", { max: 1n, unit: "day" }))])],
      false,
    );
    await follower.restore(received.hold(manifest.meta) ?? "", manifest);
    await expectRows(follower);

    const file = join(directory, "backup");
    await writeFile(file, writeBackup(manifest, snapshot, "1.2.3"));
    const place = { directory: join(directory, "restored"), clusterId: "c2" };
    await restoreBackup({ ...SELF, ...place, file });
    const found = await openDirectory({ ...place, id: SELF.id, members: [] });
    const restored = await found.openStore({ onFailure: () => undefined });
    await expectRows(restored).finally(() => restored.close());
  },
);

it.for([
  { release: RELEASE_0_4, version: 5, result: "restored", label: "succeeds" },
  { release: RELEASE_0_4, version: 6, result: "newerFormat", label: "fails as a newer format" },
  { release: RELEASE_0_5, version: 6, result: "restored", label: "succeeds" },
  { release: RELEASE_0_5, version: 7, result: "newerFormat", label: "fails as a newer format" },
  { release: RELEASE_0_6, version: NEWEST_VERSION, result: "restored", label: "succeeds" },
  { release: RELEASE_3_0, version: RELEASE_3_0.clusterVersion, result: "restored", label: "succeeds" },
  { release: RELEASE_3_0, version: NEWEST_VERSION, result: "newerFormat", label: "fails as a newer format" },
])(
  "restoring a backup of cluster version $version with the code of the earlier release $release.version $label",
  async ({ release, version, result }, context) => {
    requires(context, "history");
    const released: { restoreBackup: typeof restoreBackup } = await import(
      join(checkOutRelease(release.commit), "src/store/index.ts")
    );
    const [log, state, snapshots] = [new LogMaker(1), await openState(), await openSnapshots()];
    const sliding = check({ key: "k", rule: { max: 5n, algorithm: "sliding", windowMs: DAY_MS }, cost: 1n });
    await state.apply([log.upgrade(version), log.commands([item(sliding)])], false);
    const manifest = await snapshots.take(state);
    const file = join(directory, "backup");
    await writeFile(file, writeBackup(manifest, snapshots.hold(manifest.meta) ?? "", "1.2.3"));
    const restoring = released.restoreBackup({
      ...SELF,
      directory: join(directory, "restored"),
      clusterId: "c2",
      file,
    });
    expect(
      await restoring.then(
        () => "restored",
        ({ code }) => code,
      ),
    ).toBe(result);
  },
);
