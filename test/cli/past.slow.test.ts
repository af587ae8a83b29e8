/** `restore`, `resume`, `export` and `dev` on the directory of a real schedule. */

import { readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, it, onTestFinished } from "vitest";
import { freePortRange } from "../../chaos/index.ts";
import type { Finding } from "../../src/client/doctor/index.ts";
import { NodeClient, RaftallyClient } from "../../src/client/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { formatBackupName, listStretches } from "../../src/store/index.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { until } from "../support/until.ts";
import { start } from "./processes.ts";
import { type Ran, raftally } from "./terminal.ts";

const SECRET = "the secret of an archived cluster";
const LONG = { timeout: 300_000 };
const TTL_MS = 3_000;

async function startScene() {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const path = (name: string): string => join(directory.path, name);
  const port = await freePortRange(1);
  const url = `http://127.0.0.1:${port}`;
  const env = { RAFTALLY_URL: url, RAFTALLY_SECRET: SECRET, RAFTALLY_TIMEOUT: "60s" };
  const flags = (id: string): string[] => [
    ...["--id", id, "--cluster-id", id, "--data", path(id)],
    ...["--listen", `127.0.0.1:${port}`, "--listen-peer", `127.0.0.1:${port + 100}`],
  ];
  const serve = async (id: string, ...more: string[]) => {
    const node = start(["serve", ...flags(id), ...more], { env });
    await node.until(/"event":"leader"/);
    return async (): Promise<void> => {
      node.child.kill("SIGKILL");
      await node.ended;
    };
  };
  const stopOld = await serve("old", "--new-cluster");
  const folder = path("backups");
  const schedule = start(["backup", folder, "--every", "6h"], { env });
  await schedule.until(/verified/);
  const connect = (token = operatorToken(SECRET)) =>
    new RaftallyClient({ urls: [url], token, timeoutMs: 60_000 });
  const run = (line: string): Promise<Ran> => raftally(line.split(" "), env);
  const stopSchedule = async (): Promise<void> => {
    const { index } = await connect().increment("last");
    await until(() => (listStretches(folder).at(-1)?.end.index ?? 0) >= index, "the log is copied");
    schedule.child.kill("SIGKILL");
    await schedule.ended;
  };
  return {
    folder,
    connect,
    run,
    serve,
    /** Returns the HTTP statuses of a read and of an increment without a token. */
    async callAnonymously(key: string): Promise<readonly number[]> {
      const read = await fetch(`${url}/v1/counters/${key}`);
      const increment = await fetch(`${url}/v1/counters/${key}/increment`, { method: "POST" });
      await Promise.all([read.text(), increment.text()]);
      return [read.status, increment.status];
    },
    /** Waits until the log is copied, and kills the schedule. */
    stopSchedule,
    /** Adds a backup to the schedule's directory, and kills the node. */
    async backUpAndStop(): Promise<void> {
      await run(`backup ${join(folder, formatBackupName(Date.now() + 1_000))}`);
      await stopOld();
    },
    restore: (id: string, line: string) => run(`restore ${line} ${flags(id).join(" ")}`),
    /** Waits until the log is copied, and kills the node and the schedule. */
    async destroy(): Promise<void> {
      await stopSchedule();
      await stopOld();
    },
  };
}

/** Returns a time after all earlier writes, and before all later ones. */
async function markTime(): Promise<string> {
  await sleep(100);
  const time = new Date().toISOString();
  await sleep(100);
  return time;
}

it(
  "restore repeats a later erasure and revocation, and with --until undoes only the erasure",
  LONG,
  async () => {
    const { folder, connect, run, serve, restore, destroy } = await startScene();
    await connect().policies.put("tokens", { max: 9, per: "month" });
    await connect().usage.record({ policy: "tokens", subject: "acme gmbh", event: "e1", by: 4 });
    const { token } = JSON.parse((await run("token create shop --may read --json")).out);
    const time = await markTime();
    await run("token revoke shop");
    await connect().subjects.erase("acme gmbh", { force: true });
    await destroy();
    const readState = async () => [
      (await connect().usage.page({ policy: "tokens" })).usage.map(({ used }) => used),
      (await connect().tokens()).tokens.map(({ name }) => name),
    ];

    const latest = await restore("latest", folder);
    expect(latest.out.split("\n")[1]).toBeMessage(
      "the point reached",
      /20\S+Z/,
      /index \d+/,
      /\S+\.backup/,
      /\d+ log/,
    );
    const stop = await serve("latest");
    expect(await readState()).toEqual([[], []]);
    expect((await run("resume --yes")).error).toBeMessage("resume: review", /20\S+Z/);
    await stop();

    const earlier = await restore("earlier", `${folder} --until ${time}`);
    expect(earlier.out.split("\n")[3]).toBeMessage("restore: undone", "acme gmbh", "shop");
    await serve("earlier");
    expect(await readState()).toEqual([[4n], []]);
    expect((await run("resume")).error.split("\n").slice(0, 2).join("\n")).toBeMessage(
      "resume: undone",
      time,
    );
    const review = JSON.parse((await run("resume --yes --json")).out);
    expect(review).toMatchObject({
      restoredFrom: time,
      undone: { erasures: 1, revocations: 0 },
      tokens: [],
    });
    await expect(connect(token).get("last")).rejects.toMatchObject({ code: "TOKEN_REQUIRED" });
  },
);

describe("after restore --until, an anonymous client", LONG, () => {
  it("is refused if access was required later, even on a node that would serve it", async () => {
    const { folder, connect, run, serve, restore, destroy, callAnonymously } = await startScene();
    await connect().increment("views:home");
    const time = await markTime();
    await run("access require");
    await destroy();
    const { out } = await restore("earlier", `${folder} --until ${time} --resume`);
    expect(/The permissions.*access open\./s.exec(out)?.[0]).toBeMessage("restore: narrowed access");
    await serve("earlier", "--anonymous-from", "loopback");
    expect(await callAnonymously("views:home")).toEqual([401, 401]);
    await run("access open");
    expect(await callAnonymously("views:home")).toEqual([200, 200]);
  });

  it("does not get the permissions that were added later", async () => {
    const { folder, connect, run, serve, restore, destroy, callAnonymously } = await startScene();
    await connect().increment("views:home");
    await run("access require --anyone-may read");
    const time = await markTime();
    await run("access require --anyone-may read,write");
    expect(await callAnonymously("views:home")).toEqual([200, 200]);
    await destroy();
    const { out } = await restore("earlier", `${folder} --until ${time} --resume --json`);
    expect(JSON.parse(out)).not.toHaveProperty("narrowedAccess");
    await serve("earlier");
    expect(await callAnonymously("views:home")).toEqual([200, 401]);
  });

  it("loses the permissions that only a later backup shows to be withdrawn", async () => {
    const { folder, connect, run, serve, restore, stopSchedule, backUpAndStop, callAnonymously } =
      await startScene();
    for (const key of ["views:home", "stock"]) await connect().increment(key);
    await run("access require --anyone-may count");
    const time = await markTime();
    await stopSchedule();
    await run("access require --anyone-may read,increment --prefix views:");
    await backUpAndStop();
    const { out } = await restore("earlier", `${folder} --until ${time} --resume --json`);
    expect(JSON.parse(out).narrowedAccess).toEqual({ increment: ["views:"] });
    await serve("earlier");
    expect(await callAnonymously("views:home")).toEqual([401, 200]);
    expect(await callAnonymously("stock")).toEqual([401, 401]);
  });
});

it(
  "export and dev show the past, in which nothing expires, and backup and restore print one digest",
  LONG,
  async () => {
    const { folder, connect, run, restore, destroy } = await startScene();
    await run("webhook add http://127.0.0.1:1/invoices");
    await run("token create shop --may count");
    await connect().increment("stock", { by: 40 });
    const { expiresAt = "" } = await connect().increment("brief", { expires: `${TTL_MS}ms` });
    const time = new Date(new Date(expiresAt).getTime() - 1).toISOString();
    await until(async () => (await connect().get("brief")) === undefined, "the counter has expired");
    await connect().set("stock", 1_000);
    const saved = JSON.parse((await run(`backup ${folder}.backup --json`)).out);
    await destroy();
    expect(JSON.parse((await restore("file", `${folder}.backup --json`)).out).digest).toBe(saved.digest);

    const names = readdirSync(folder);
    const exported = await run(`export --from-backup ${folder} --until ${time} --format jsonl`);
    expect(exported.out.split("\n").map((line) => JSON.parse(line))).toMatchObject([
      { key: "brief", value: 1 },
      { key: "stock", value: 40 },
    ]);
    const refused = await run(`export --from-backup ${folder} --until 2999-01-01T00:00:00Z`);
    expect(refused).toMatchObject({
      exitCode: 1,
      out: "",
      error: expect.stringMatching(/old: \S+Z to \S+Z/),
    });
    expect(readdirSync(folder)).toEqual(names);

    const startPast = async (...flags: string[]) => {
      const env = { RAFTALLY_ANONYMOUS_FROM: "network" };
      const node = start(
        ["dev", "--port", "0", "--json", "--from-backup", folder, "--until", time, ...flags],
        { env },
      );
      return JSON.parse((await node.until(/^\{"url".*$/m))[0]);
    };
    const { url, token, stoppedAt } = await startPast();
    expect(Date.parse(stoppedAt)).toBe(Date.parse(time) - 1);
    const past = new RaftallyClient({ urls: [url], token, timeoutMs: 60_000 });
    // The counter has 2 ms left, so any running clock would expire it by the time of this write.
    await past.increment("tick");
    expect([(await past.get("brief"))?.value, (await past.get("stock"))?.value]).toEqual([1n, 40n]);
    expect([await past.webhooks.list(), (await past.tokens()).tokens]).toEqual([[], []]);
    expect((await new NodeClient(url, { token }).status()).status).toMatchObject({ stoppedAt });
    expect((await fetch(`${url}/v1/counters/stock`)).status).toBe(401);
    const open = await startPast("--anonymous-from", "loopback");
    expect((await fetch(`${open.url}/v1/counters/stock`)).status).toBe(200);
  },
);

it("doctor judges the backups of a node that shows the past by that node's clock", LONG, async () => {
  const { folder, connect, run, destroy } = await startScene();
  const operator = new NodeClient((await connect().status()).url, { token: operatorToken(SECRET) });
  const listCodes = async (flags = ""): Promise<string[]> =>
    JSON.parse((await run(`doctor --json ${flags}`.trim())).out).findings.map(({ code }: Finding) => code);
  // The schedule may still report its first backup, and overwrite the due time.
  const due = await until(async () => {
    await operator.announceBackup(`${TTL_MS}ms`);
    await sleep(TTL_MS);
    return (await listCodes()).includes("backup-overdue") && (await operator.backupStatus()).due;
  }, "the backup is overdue");
  await destroy();
  const node = start(["dev", "--port", "0", "--json", "--from-backup", folder, "--until", due]);
  const { url, token } = JSON.parse((await node.until(/^\{"url".*$/m))[0]);
  expect(await listCodes(`--url ${url} --token ${token}`)).not.toContain("backup-overdue");
});

it.for([
  "restore backups --until 2027-01-05T14:02:00",
  "restore backups --until 2027-02-30T14:02:00Z",
  "restore backups --until yesterday",
  "export --until 7",
  "dev --until 7",
  "dev --from-backup backups --control-port 0",
])("%s is a usage error", async (line) => {
  expect(await raftally(line.split(" "))).toMatchObject({
    exitCode: 2,
    error: expect.stringMatching(/--until|--control/),
  });
});
