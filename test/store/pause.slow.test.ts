import { cpSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, it } from "vitest";
import { withStateDatabase } from "../../src/store/directory/new-cluster.ts";
import { openStore } from "../../src/store/directory/open.ts";
import { recoverDirectory, restoreBackup } from "../../src/store/index.ts";
import { readMeta, readSettings, storePause } from "../../src/store/state/sqlite-schema.ts";
import { oldBackup, SELF } from "./backup-source.ts";
import { newDirectory } from "./sparse-node.ts";

const TIME = 5_000;

function readState(directory: string) {
  return withStateDatabase(join(directory, "state.db"), (database) => ({
    settings: Object.fromEntries(readSettings(database).map(({ name, value }) => [name, value])),
    digest: readMeta(database).totals.digest,
  }));
}

async function restore(later: Parameters<typeof oldBackup>[2], options: { isPaused?: boolean }) {
  const directory = newDirectory();
  const { file, manifest } = await oldBackup(dirname(directory), 3, later);
  const restored = await restoreBackup({ ...SELF, file, directory, clusterId: "c2", ...options });
  return { directory, manifest, restored };
}

it.for([
  ["without a settings table", undefined, { paused: "0" }],
  ["with settings", { settings: ["access"], time: TIME }, { access: "{}", paused: String(TIME) }],
  ["of a paused cluster", { settings: ["paused"], time: TIME }, { paused: "{}" }],
] as const)("a backup %s restores paused, and opens", async ([, later, settings]) => {
  const { directory, restored } = await restore(later, { isPaused: true });
  expect(readState(directory)).toEqual({ settings, digest: restored.digest });
  const store = await openStore({ directory, identity: restored.identity });
  const { answers } = await store.query([{ kind: "settings" }]);
  await store.close();
  expect(answers).toMatchObject([{ settings: new Map(Object.entries(settings)) }]);
});

it("the pause changes the digest, and its removal restores the digest of the backup", async () => {
  const { directory, manifest, restored } = await restore(undefined, { isPaused: true });
  expect(restored.digest).not.toBe(manifest.digest);
  withStateDatabase(join(directory, "state.db"), (database) => storePause(database, false));
  expect(readState(directory)).toEqual({ settings: {}, digest: manifest.digest });
});

it("a backup of a paused cluster keeps its pause and digest by default, and loses only the pause on request", async () => {
  const later = { settings: ["access", "paused"] };
  const { directory, manifest } = await restore(later, {});
  expect(readState(directory)).toEqual({ settings: { access: "{}", paused: "{}" }, digest: manifest.digest });
  const resumed = await restore(later, { isPaused: false });
  expect(readState(resumed.directory).settings).toEqual({ access: "{}" });
});

it.for([true, false])("a recovery of a directory of release 0.1.0 follows isPaused: %s", async (isPaused) => {
  const directory = newDirectory();
  cpSync(new URL("../fixtures/data-v0.1.0/n1", import.meta.url), directory, { recursive: true });
  const { digest } = await recoverDirectory({ directory, clusterId: "c2", isPaused });
  expect(readState(directory)).toEqual({ settings: isPaused ? { paused: "0" } : {}, digest });
});
