import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, it } from "vitest";
import { SECRET_STRANGERS_VERSION, STRANGERS_VERSION } from "../../src/base/index.ts";
import { restoreBackup, wasOpenBefore } from "../../src/store/index.ts";
import { importLatestRelease } from "../support/latest-release.ts";
import { RELEASE_0_2, RELEASE_2_0, RELEASES } from "../support/released.ts";
import { contentsOf, oldBackup, oldNode, SELF } from "./backup-source.ts";
import { newDirectory } from "./sparse-node.ts";

const OPEN_RELEASES = RELEASES.filter(
  (release) => release !== RELEASE_0_2 && release.clusterVersion <= RELEASE_2_0.clusterVersion,
);

function copyFixture(version: string): string {
  const directory = newDirectory();
  cpSync(new URL(`../fixtures/data-v${version}/n1`, import.meta.url), directory, { recursive: true });
  return directory;
}

function editIdentity(directory: string, fields: object): void {
  const path = join(directory, "identity.json");
  writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, "utf8")), ...fields }));
}

it.for(OPEN_RELEASES)(
  "a directory of $version was open, and the check changes no file",
  async ({ version, clusterVersion }) => {
    const directory = copyFixture(version);
    const before = contentsOf(directory);
    expect(await wasOpenBefore(directory, SECRET_STRANGERS_VERSION)).toBe(true);
    expect(await wasOpenBefore(directory, STRANGERS_VERSION)).toBe(clusterVersion < STRANGERS_VERSION);
    expect(contentsOf(directory)).toEqual(before);
  },
);

it("the latest release still opens its directory after the check", async (context) => {
  type Store = typeof import("../../src/store/directory/open.ts") & typeof import("../../src/store/index.ts");
  const files = ["src/store/index.ts", "src/store/directory/open.ts"];
  const release = await importLatestRelease<Store>(context, files);
  const directory = copyFixture(RELEASE_2_0.version);
  await wasOpenBefore(directory, SECRET_STRANGERS_VERSION);
  const identity = await release.loadIdentity(directory);
  if (identity === undefined) expect.fail("the directory has no identity");
  const store = await release.openStore({ directory, identity });
  await store.close();
  expect(store.recovered.entries.length).toBeGreaterThan(0);
});

it.for([
  ["access", false],
  ["token:shop", true],
] as const)(
  "a restored backup of an older version with the setting %s was open: %s",
  async ([name, wasOpen]) => {
    const directory = newDirectory();
    const { file } = await oldBackup(dirname(directory), 3, { settings: [name] });
    await restoreBackup({ ...SELF, file, directory, clusterId: "c2" });
    expect(await wasOpenBefore(directory, SECRET_STRANGERS_VERSION)).toBe(wasOpen);
  },
);

it("a directory that is missing, or that this release has founded or joined with, was not open", async () => {
  const directory = newDirectory();
  expect(await wasOpenBefore(directory, SECRET_STRANGERS_VERSION)).toBe(false);
  await oldNode(directory, 3);
  expect(await wasOpenBefore(directory, SECRET_STRANGERS_VERSION)).toBe(false);
  editIdentity(directory, { format: 1, joined: true });
  expect(await wasOpenBefore(directory, SECRET_STRANGERS_VERSION)).toBe(false);
});

it("a damaged state.db is left to the start of the node", async () => {
  const directory = copyFixture(RELEASE_2_0.version);
  writeFileSync(join(directory, "state.db"), "no database");
  expect(await wasOpenBefore(directory, SECRET_STRANGERS_VERSION)).toBe(false);
});
