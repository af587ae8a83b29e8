import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { Receiver } from "../support/webhook-receiver.ts";
import { raftally } from "./terminal.ts";

const SECRET = "the secret of a cluster that sends webhooks";
const CUSTOMERS = 300;
const POLLING = { timeout: 300_000, interval: 200 };

it("a webhook delivers every closed billing period through leader kills and an outage of the receiver", {
  timeout: 900_000,
}, async () => {
  const cluster = await ProcessCluster.start({
    flags: ["--election-timeout", "3s"],
    launch: () => ({ env: { RAFTALLY_SECRET: SECRET } }),
  });
  onTestFinished(() => cluster.stop());
  const token = operatorToken(SECRET);
  const client = cluster.client(0, { token, timeoutMs: 120_000 });
  const run = (...argv: string[]) =>
    raftally(argv, { RAFTALLY_URL: cluster.urls.join(), RAFTALLY_TOKEN: token });
  await client.policies.put("tokens", { max: 1_000, per: "minute", lateEvents: "1s" });
  const receiver = await Receiver.start();
  receiver.respond = () => 503;
  receiver.secret = (await run("webhook", "add", receiver.url)).out;

  const used = new Map(Array.from({ length: CUSTOMERS }, (_, at) => [`customer-${at}`, at + 1]));
  await Promise.all(
    [...used].map(([subject, by]) => client.usage.record({ policy: "tokens", subject, by, event: subject })),
  );
  await vi.waitFor(async () => expect((await client.webhooks.list())[0]?.state).toBe("behind"), POLLING);
  expect((await run("doctor")).out).toMatch(/webhook default is[\s\S]*HTTP\s+503/);
  const backup = join(cluster.directory, "backup");
  expect((await run("backup", backup)).exitCode).toBe(0);

  let restarted: Promise<void> | undefined;
  const kills = [1, 100, 200];
  receiver.respond = async () => {
    if (receiver.accepted.length < (kills[0] ?? Infinity)) return 204;
    kills.shift();
    await restarted;
    const leader = await cluster.leader();
    await cluster.kill(leader);
    restarted = cluster.startNode(leader);
    return 500;
  };
  await vi.waitFor(() => expect(receiver.fields("period.closed", "used")).toHaveLength(CUSTOMERS), POLLING);
  await restarted;
  const [subjects = [], totals = []] = ["subject", "used"].map((name) =>
    receiver.fields("period.closed", name),
  );
  expect(new Map(subjects.map((subject, at) => [subject, totals[at]]))).toEqual(used);
  expect(kills).toEqual([]);

  const restore = (id: string, ...flags: string[]) =>
    raftally([
      "restore",
      backup,
      "--id",
      id,
      "--cluster-id",
      "new",
      "--data",
      join(cluster.directory, id),
      ...flags,
    ]);
  expect((await restore("r1")).out).toMatch(/Webhooks restored: default\. They send again/);
  expect((await restore("r2", "--without-webhooks")).out).toContain("not restored: default");
});
