import { expect, it } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";
import {
  awaitCopy,
  makeFolder,
  OPERATOR,
  SAVED,
  startCluster,
  startSchedule,
  stopSchedule,
} from "../backup/schedule-kit.ts";
import { start } from "./processes.ts";
import { raftally } from "./terminal.ts";

const READY = /^\{"url".*$/m;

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
    const [time = ""] = line.split(" ");
    const past = start(["dev", "--port", "0", "--json", "--from-backup", folder, "--until", time]);
    const { url, token } = JSON.parse((await past.until(READY))[0]);
    const client = new RaftallyClient({ urls: [url], token, timeoutMs: 60_000 });
    earlier.push((await client.policies.get("tokens"))?.max);
  }
  expect(earlier).toEqual([200n, 100n]);
});
