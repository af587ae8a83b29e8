import { expect, it } from "vitest";
import {
  awaitCopy,
  makeFolder,
  OPERATOR,
  SAVED,
  startCluster,
  startSchedule,
  stopSchedule,
} from "./serve/schedule-kit.ts";
import { raftally } from "./terminal.ts";

it("the time that raftally changes prints for a change selects, as --until, the rules just before that change", async () => {
  const cluster = await startCluster({ size: 1 });
  const env = { RAFTALLY_URL: cluster.urls.join(), RAFTALLY_TOKEN: OPERATOR, RAFTALLY_TIMEOUT: "60s" };
  const run = async (line: string): Promise<string> => {
    const { exitCode, out, error } = await raftally(line.split(" "), env);
    expect(exitCode, error).toBe(0);
    return out;
  };
  await run("policy set tokens --max 100 --per month");
  const folder = makeFolder();
  const schedule = startSchedule(folder, cluster.urls);
  await schedule.until(SAVED);
  for (const max of [200, 300]) {
    await run(`policy update tokens --max ${max}`);
    await awaitCopy(cluster, folder);
  }
  await stopSchedule(schedule);
  const earlier: unknown[] = [];
  for (const line of (await run("changes --limit 2")).split("\n")) {
    const exported = await run(`policy export --from-backup ${folder} --until ${line.split(" ")[0]}`);
    earlier.push(JSON.parse(exported).policies.tokens.max);
  }
  expect(earlier).toEqual([200, 100]);
});
