/** The pause and the tokens of a cluster that is restored from a schedule's directory. Times are small numbers of ms. */

import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { restoreCluster, type Until } from "../../../src/backup/index.ts";
import { NEWEST_VERSION } from "../../../src/base/index.ts";
import { decodePause, type Operation } from "../../../src/state-machine/index.ts";
import { withStateDatabase } from "../../../src/store/directory/new-cluster.ts";
import { readSettings } from "../../../src/store/state/sqlite-schema.ts";
import { startSample, upgrade } from "../../store/archive/sample-archive.ts";
import { SELF } from "../../store/backup-source.ts";
import { newDirectory } from "../../store/sparse-node.ts";

describe("the pause", () => {
  const token = (name: string, value?: string): Operation => ({
    kind: "setting",
    name: `token:${name}`,
    value,
  });
  const erase = (subject: string): Operation => ({
    ...{ kind: "erase", subject, policy: undefined, revision: undefined },
    ...{ counters: [], states: [], sets: [], notices: [] },
  });

  async function startUpgraded(): ReturnType<typeof startSample> {
    const { node, backup } = await startSample();
    await node.apply(await upgrade(backup, NEWEST_VERSION));
    await node.poll(500);
    return { node, backup };
  }

  async function restore(file: string, until?: Until, withoutTokens = false) {
    const directory = newDirectory();
    const options = { ...SELF, file, until, directory, clusterId: "c2", isPaused: true, withoutTokens };
    const { later } = await restoreCluster(options);
    const rows = withStateDatabase(join(directory, "state.db"), readSettings);
    const tokens = rows.flatMap(({ name }) => /^token:(.*)/.exec(name)?.[1] ?? []);
    const pause = decodePause(rows.find(({ name }) => name === "paused")?.value ?? "");
    return { later, tokens, pause, directory };
  }

  it("has the time that the log covers, and says whether that is the log's end", async () => {
    const { node, backup } = await startUpgraded();
    expect((await restore(node.folder)).pause).toEqual({ time: 500, isLogEnd: true });
    expect((await restore(backup)).pause).toEqual({ time: 100 });
    const undone = { erasures: 0, revocations: 0 };
    expect((await restore(node.folder, { index: 8 })).pause).toEqual({ time: 400, undone });
  });

  it("has only its time before cluster version 12, which release 2.0.0 can read", async () => {
    const { node } = await startSample();
    expect((await restore(node.folder)).pause).toEqual({ time: 500 });
  });

  it("counts each later erasure once, even after a gap, and no revocation, because the tokens stay revoked", async () => {
    const { node } = await startUpgraded();
    for (const operation of [token("leaked-2", "{}"), token("leaked", "{}"), erase("before")])
      await node.write(600, operation);
    for (const operation of [
      token("leaked"),
      token("later", "{}"),
      token("later"),
      erase("acme"),
      erase("acme"),
    ])
      await node.write(700, operation);
    await node.poll(700);
    await node.write(750);
    await node.leaveGap();
    await node.write(800, erase("globex"));
    await node.poll(800);
    expect(await restore(node.folder, { time: 700 })).toMatchObject({
      later: { subjects: ["acme", "globex"], tokens: ["leaked"] },
      tokens: ["leaked-2"],
      pause: { time: 700, undone: { erasures: 2, revocations: 0 } },
    });
    expect((await restore(node.folder, { time: 700 }, true)).tokens).toEqual([]);
  });

  it("begins without the tokens that were revoked or replaced in a gap of the log, even if the newest backup is damaged", async () => {
    const { node } = await startUpgraded();
    for (const name of ["kept", "leaked", "rotated"]) await node.write(600, token(name, "old"));
    await node.poll(700);
    for (const operation of [token("leaked"), token("rotated"), token("rotated", "new")])
      await node.write(750, operation);
    await node.leaveGap();
    await node.backUp();
    await node.write(800);
    const newest = await node.backUp();
    writeFileSync(newest, readFileSync(newest).fill(0, statSync(newest).size - 8));
    const { directory, ...restored } = await restore(node.folder, { time: 700 });
    expect(restored).toMatchObject({ later: { tokens: ["leaked", "rotated"] }, tokens: ["kept"] });
    expect(readdirSync(directory).filter((name) => name.includes(".new"))).toEqual([]);
  });

  it("keeps a token that a cluster which was restored to an earlier point never had", async () => {
    const { node } = await startUpgraded();
    await node.write(600, token("kept", "{}"));
    await node.poll(700);
    const tooEarly = await node.restore({ time: 550 });
    for (const time of [800, 801, 802]) await tooEarly.write(time);
    await tooEarly.backUp();
    expect((await restore(node.folder, { time: 700 })).tokens).toEqual(["kept"]);
  });

  it("of a cluster that was not repaired yet keeps its earlier time and its full list", async () => {
    const { node } = await startUpgraded();
    await node.write(600, { kind: "setting", name: "paused", value: "50" });
    await node.poll(700);
    expect((await restore(node.folder)).pause).toEqual({ time: 50 });
  });
});
