/** The pause after a restore, as an operator meets it on a real node. */

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { freePortRange } from "../../chaos/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { start } from "./processes.ts";
import { type Ran, raftally } from "./terminal.ts";

const SECRET = "the secret of a restored cluster";
const LONG = { timeout: 300_000 };

interface Scene {
  readonly url: string;
  readonly operator: RaftallyClient;
  readonly path: (name: string) => string;
  readonly asOperator: (line: string, answer?: string) => Promise<Ran>;
  readonly anonymously: (line: string) => Promise<Ran>;
  /** Backs the node up, stops it, restores the backup, and runs the printed start command as a shell splits it. */
  readonly restore: (...flags: string[]) => Promise<string>;
}

async function startScene(): Promise<Scene> {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const path = (name: string): string => join(directory.path, name);
  const port = await freePortRange(1);
  const url = `http://127.0.0.1:${port}`;
  writeFileSync(path("secret"), SECRET);
  const flags = (id: string): string[] => [
    ...[
      "--id",
      id,
      "--cluster-id",
      id,
      "--data",
      path(`${id} node's $data`),
      "--secret-file",
      path("secret"),
    ],
    ...["--listen", `127.0.0.1:${port}`, "--listen-peer", `127.0.0.1:${port + 100}`],
  ];
  const old = start(["serve", ...flags("old"), "--new-cluster", "--founding-wait", "0s"]);
  await old.until(/"event":"leader"/);
  const asOperator = (line: string, answer?: string): Promise<Ran> =>
    raftally(
      line.split(" "),
      { RAFTALLY_URL: url, RAFTALLY_SECRET: SECRET, RAFTALLY_TIMEOUT: "60s" },
      answer,
    );
  return {
    url,
    path,
    operator: new RaftallyClient({ urls: [url], token: operatorToken(SECRET), timeoutMs: 60_000 }),
    asOperator,
    anonymously: (line) => raftally(line.split(" "), { RAFTALLY_URL: url }),
    async restore(...more) {
      expect((await asOperator(`backup ${path("backup")}`)).exitCode).toBe(0);
      old.child.kill("SIGTERM");
      await old.ended;
      const { out } = await raftally(["restore", path("backup"), ...flags("new"), ...more]);
      const line = /Start it: {2}raftally (.*)\n/.exec(out)?.[1];
      const printed = execFileSync("sh", ["-c", `printf '%s\\n' ${line}`], { encoding: "utf8" })
        .trim()
        .split("\n");
      await start([...printed, "--anonymous-from", "loopback"]).until(/"event":"leader"/);
      return out;
    },
  };
}

it(
  "every command names the pause of a restored cluster, until raftally resume is confirmed",
  LONG,
  async () => {
    const { url, path, operator, asOperator, anonymously, restore } = await startScene();
    await operator.policies.put("jobs", { max: 2, algorithm: "concurrent" });
    await asOperator("limit jobs acme --event lost --hold 1h");
    await asOperator("limit jobs acme --event seat --hold forever");
    expect((await anonymously(`backup ${path("refused")}`)).error).toBeMessage(
      "backup without a token",
      "raftally dev",
    );
    expect(await restore()).toContain("raftally resume");

    expect((await asOperator("status")).error).toBeMessage("status: paused", "raftally resume");
    expect((await anonymously("status")).error).toBeMessage("status: paused, without the secret", url);
    for (const run of [asOperator, anonymously]) {
      const { exitCode, out } = await run("doctor --json");
      expect([exitCode, JSON.parse(out).findings[0].code]).toEqual([1, "paused"]);
    }
    for (const line of ["incr a --timeout 2s", `backup ${path("refused")}`, "resume --yes --timeout 2s"]) {
      const { exitCode, error } = await anonymously(line);
      expect([exitCode, error.split("\n").at(-1)]).toEqual([1, expect.toBeMessage("advice in a pause")]);
    }
    for (const answer of [undefined, "no"]) expect((await asOperator("resume", answer)).exitCode).toBe(2);

    expect((await asOperator("holds jobs:acme:slots")).out).toMatch(/lost/);
    expect((await asOperator("limit jobs acme --event lost --release")).exitCode).toBe(0);
    const { out: holds } = await asOperator("holds jobs:acme:slots");
    expect([holds.includes("lost"), holds.includes("seat")]).toEqual([false, true]);

    const waiting = start(["incr", "a", "--url", url, "--timeout", "4m"]);
    await waiting.until(/waiting: .*raftally resume/);
    const resumed = await asOperator("resume", "yes");
    expect([resumed.exitCode, resumed.error]).toEqual([0, expect.toBeMessage("resume: review", /20\S+Z/)]);
    expect(await waiting.ended).toMatchObject({ exitCode: 0, out: "1\n" });
    expect(await anonymously("resume --json")).toEqual({ exitCode: 0, out: '{"resumed":false}', error: "" });
  },
);

it(
  "raftally resume lists the tokens, the webhooks and the policies that closed since the backup",
  LONG,
  async () => {
    const { operator, asOperator, restore } = await startScene();
    const at = new Date(Date.now() - 3 * 86_400_000);
    const periodEndMs = new Date(at).setUTCHours(24, 0, 0, 0);
    await asOperator("token create shop --may count");
    await asOperator("webhook add http://127.0.0.1:1/invoices");
    await operator.policies.put("window", { max: 9, window: "1m" });
    for (const policy of ["never", "before", "since", "later"]) {
      await operator.policies.put(policy, { max: 9, per: "day" });
      await operator.usage.record({ policy, subject: "acme", event: "e", at });
    }
    const closeIn = (policy: string, ms: number): Promise<unknown> =>
      operator.policies.put(
        policy,
        { max: 9, per: "day", lateEvents: `${Math.ceil(ms / 1_000)}s` },
        { force: true },
      );
    await closeIn("before", 1_000);
    await closeIn("later", Date.now() - periodEndMs + 3_600_000);
    await closeIn("since", Date.now() - periodEndMs + 20_000);
    await restore();

    const readReview = async (): Promise<string> => (await asOperator("resume", "no")).error;
    await expect.poll(readReview, { timeout: 120_000, interval: 500 }).toContain("--closed-from");
    expect(JSON.parse((await asOperator("resume --yes --json")).out)).toMatchObject({
      resumed: true,
      tokens: ["shop"],
      webhooks: ["default"],
      closedPolicies: ["since"],
    });
  },
);

it("raftally restore --resume creates a cluster that serves its clients at once", LONG, async () => {
  const { anonymously, restore } = await startScene();
  expect(await restore("--resume")).not.toContain("raftally resume");
  expect((await anonymously("incr a --timeout 60s")).out).toBe("1");
});

it("a backup has the history of changes, which continues with the resume and its reason", LONG, async () => {
  const { operator, asOperator, restore } = await startScene();
  await asOperator("policy set tokens --max 100 --per month --reason launch");
  const { changes: before } = await operator.changes.page();
  await restore();
  expect((await asOperator("resume --yes --reason drill")).exitCode).toBe(0);
  expect(before).toMatchObject([{ id: 1, reason: "launch" }]);
  const { changes: after } = await operator.changes.page();
  expect(after).toEqual([expect.objectContaining({ id: 2, kind: "resume", reason: "drill" }), ...before]);
});
