/** `raftally grant` and `raftally notices`, against the real API and state machine in this process. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { type MemoryCluster, memoryCluster } from "../client/memory-cluster.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { raftally } from "./terminal.ts";

let cluster: MemoryCluster;

beforeEach(async () => {
  cluster = memoryCluster();
  await cluster.client.policies.put("tokens", { max: 0, per: "month", notifyBelow: 500 });
  vi.stubGlobal("fetch", cluster.fetch);
  return () => void vi.unstubAllGlobals();
});

const run = (line: string, answer?: string) =>
  raftally(line.split(" "), { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s" }, answer);

it("raftally grant add, run twice with one ID, adds the prepaid credit only once, and prints the credit that the customer has left", async () => {
  expect((await run("grant add tokens ada payment 10000")).out).toMatch(
    /^~ .*had 0 left, and now has 10000$/,
  );
  expect((await run("grant add tokens ada payment 10000")).out).toMatch(/^= .*now has 10000$/);
  await run("limit tokens ada --cost 9000");
  expect((await run("limit tokens ada --cost 2000")).out).toMatch(/^refused: 1000 left with credit/);
  expect((await run("policy show tokens ada")).out).toMatch(/^9000 used, 1000 left with credit/);
  expect((await run("grant list tokens ada")).out).toMatch(/^payment +live +10000 +9000 +1000 +never/m);
  expect((await run("grant add tokens ada unpaid")).exitCode).toBe(2);
});

it("raftally grant add --as-of dates the grant", async () => {
  const asOf = "2020-01-31T20:00:00.000Z";
  const { out } = await run(`grant add tokens ada pack 500 --as-of ${asOf} --json`);
  expect(JSON.parse(out)).toMatchObject({ grantedAt: asOf });
});

it("a refusal without advice of its own names the help of the command that was run", async () => {
  expect((await run("policy set a --max 5 --window 60")).error).toContain("raftally policy set --help");
});

it("a customer's maxOverage (usage allowed above the limit) comes from the override, else the plan, else the policy, and is absent if max is overridden to 0", async () => {
  const { policies, plans, subjects } = cluster.client;
  const read = async () => (await subjects.get("ada")).limits[0]?.maxOverage;
  expect(await read()).toBeUndefined();
  await policies.update("tokens", { maxOverage: 5 });
  expect(await read()).toBe(5n);
  await plans.put("pro", { limits: { tokens: { max: 100, maxOverage: 20 } } });
  await subjects.update("ada", { plan: "pro" });
  expect(await read()).toBe(20n);
  await policies.override("tokens", "ada", { maxOverage: 7 });
  expect(await read()).toBe(7n);
  await policies.override("tokens", "ada", { max: 0 });
  expect(await read()).toBeUndefined();
});

it('raftally policy show prints "0 left" for a customer who has spent all their prepaid credit', async () => {
  await run("grant add tokens acme payment 9000");
  await run("limit tokens acme --cost 9000");
  expect((await run("policy show tokens acme")).out).toMatch(/^9000 used, 0 left, resets/);
  await run("policy update tokens --enforce false");
  expect((await run("limit tokens acme")).out).toMatch(/not enforced: 9001 used$/);
});

it("raftally grant void, which cancels prepaid credit, shows how much of it is already spent, and cancels only after a confirmation", async () => {
  await run("grant add tokens ada typo 5000000");
  await run("limit tokens ada --cost 70");
  for (const answer of [undefined, "no"])
    expect(await run("grant void tokens ada typo", answer)).toMatchObject({
      exitCode: 2,
      error: expect.stringContaining("70 of 5000000 are spent"),
    });
  expect((await run("grant void tokens ada typo", "yes")).out).toMatch(
    /voided.*had 4999930 left, and now has 0$/,
  );
  expect((await run("grant void tokens ada none --yes")).exitCode).toBe(1);
});

it("raftally grant void --rebill previews how much usage the canceled prepaid credit leaves as overage, and rebills it once after a confirmation", async () => {
  const { usage } = cluster.client;
  const line = "grant void tokens ada typo --rebill";
  await usage.record({ policy: "tokens", subject: "ada", event: "calls", by: 150 });
  await run("grant add tokens ada typo 5000");
  await run("grant add tokens ada meant 50");
  expect((await run(`${line} --dry-run`)).out).toMatch(/^~ .* 150 .* 100 /);
  expect(JSON.parse((await run(`${line} --dry-run --json`)).out).rebilled).toEqual({
    amount: 150,
    overage: 100,
  });
  expect(await run(line, "no")).toMatchObject({ exitCode: 2, error: expect.stringMatching(/ 150 .* 100 /) });
  expect((await run(line, "yes")).out).toMatch(/^~ .* 150 .* 100 .* 4900 /);
  expect((await run(line)).out).toMatch(/^= /);
  expect((await usage.page({ policy: "tokens" })).usage).toMatchObject([{ granted: 50n, overage: 100n }]);
});

it("raftally notices, which lists low-credit alerts, prints only the next alert when it is given the cursor of the previous run", async () => {
  await run("grant add tokens ada payment 1000");
  await run("limit tokens ada --cost 600");
  await run("limit tokens ada --cost 400");
  const first = await run("notices --limit 1");
  expect(first.out).toMatch(/^\S+ tokens "ada": 400 left$/);
  const second = await run(`notices ${/--cursor [^)]+/.exec(first.error)?.[0]}`);
  expect(second.out).toMatch(/^\S+ tokens "ada": credit is used up$/);
});

it("raftally notices prints the amounts of a refusal, and the name of a kind that it does not know", async () => {
  await run("grant add tokens ada payment 1000");
  for (const cost of [400, 700]) await run(`limit tokens ada --cost ${cost}`);
  expect((await run("notices")).out).toMatch(/^\S+ tokens "ada": refused a cost of 700, with 600 left$/);
  cluster.intercept = async (_, send) => {
    const response = await send();
    return new Response((await response.text()).replace('"refused"', '"later"'), response);
  };
  expect((await run("notices")).out).toMatch(/^\S+ tokens "ada": later$/);
});

it("setting or lowering --late-events, which can close past billing periods, asks for confirmation at a terminal, but not in a script", async () => {
  const change = async (line: string, answer?: string) => {
    await run(line, answer);
    return (await cluster.client.policies.get("tokens"))?.lateEvents;
  };
  expect(await change("policy update tokens --late-events 3d", "")).toBeUndefined();
  expect(await change("policy set tokens --max 0 --per month --late-events 3d", "no")).toBeUndefined();
  expect(await change("policy update tokens --late-events 5d", "yes")).toBe("5d");
  expect(await change("policy update tokens --late-events 6d", "no")).toBe("6d");
  expect(await change("policy update tokens --late-events 4d", "no")).toBe("6d");
  expect(await change("policy update tokens --late-events 4d --yes", "no")).toBe("4d");
  expect(await change("policy update tokens --late-events 3d")).toBe("3d");
  expect(await change("policy update tokens --late-events 2d --json", "no")).toBe("2d");
});

it("usage that was paid from prepaid credit which is later canceled becomes overage once it is refunded and recorded again as a new event", async () => {
  const { usage } = cluster.client;
  const ada = { policy: "tokens", subject: "ada", at: new Date(cluster.service.time) };
  const record = (event: string, by: number) => usage.record({ ...ada, event, by });
  const read = async () => (await usage.page({ policy: "tokens" })).usage;
  await run("policy update tokens --max 100000");
  await run("grant add tokens ada payment 1000");
  await record("calls", 109_300);
  await run("grant add tokens ada typo 5000000");
  await run("grant void tokens ada typo --yes");
  await record("later", 500);
  expect(await read()).toMatchObject([{ used: 109_800n, granted: 9_300n, overage: 500n }]);
  await record("typo-refund", -9_800);
  await record("typo-rebill", 9_800);
  expect(await read()).toMatchObject([{ used: 109_800n, granted: 1_000n, overage: 8_800n }]);
});

it('after a backdated plan change starts a new billing period, raftally subject shows the usage since that date in a "carried" column', async () => {
  const { client, service } = cluster;
  await client.plans.put("pro", { limits: { tokens: { max: 1_000 } } });
  const paidAt = new Date(service.time);
  service.time += 60_000;
  await client.usage.record({ policy: "tokens", subject: "ada", event: "early", by: 300 });
  expect((await run("subject ada")).out).not.toContain("carried");
  await client.subjects.update("ada", { plan: "pro", anchor: paidAt, asOf: paidAt, newPeriod: true });
  await client.usage.record({ policy: "tokens", subject: "ada", event: "late", by: 20 });
  const { out } = await run("subject ada");
  expect(out).toMatch(/^tokens +1000 +month +plan +320 /m);
  expect(out).toMatch(/ used +carried +limit .*\n\S+ +\S+ +20 +300 +1000 /);
});

it("raftally policy apply asks for confirmation if the file adds lateEvents, a deadline that closes past billing periods", async () => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const file = join(directory.path, "policies.json");
  writeFileSync(file, '{"policies":{"tokens":{"max":0,"per":"month","lateEvents":"3d"}}}');
  expect((await run(`policy apply ${file}`, "no")).exitCode).toBe(2);
  expect((await cluster.client.policies.get("tokens"))?.lateEvents).toBeUndefined();
  await run(`policy apply ${file}`, "yes");
  expect((await cluster.client.policies.get("tokens"))?.lateEvents).toBe("3d");
});

it("raftally policy apply warns without a question if it writes a plan whose entry sets nothing, even for a new policy", async () => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const file = join(directory.path, "policies.json");
  const apply = (limits: object, options = "") => {
    const policies = { emails: { max: 100, per: "month" } };
    writeFileSync(file, JSON.stringify({ policies, plans: { pro: { limits } } }));
    return run(`policy apply ${file}${options}`, "no");
  };
  const json = await apply({ emails: {} }, " --dry-run --json");
  expect(JSON.parse(json.out.trim().split("\n")[1] ?? "").warnings).toMatchObject([
    { code: "EMPTY_PLAN_LIMIT" },
  ]);
  for (const limits of [{ emails: {} }, { emails: {}, tokens: { max: 5 } }]) {
    const { exitCode, error } = await apply(limits);
    expect(exitCode).toBe(0);
    expect(error.match(/^Warning.*/gm)).toEqual([expect.toBeMessage("empty plan limit", "pro", "emails")]);
    expect((await cluster.client.plans.get("pro"))?.limits).toHaveProperty("emails", {});
  }
  expect((await apply({ emails: {}, tokens: { max: 5 } })).out).toBe("");
  expect(await apply({ emails: { max: 1e15 } })).toMatchObject({
    exitCode: 0,
    error: expect.not.stringContaining("Warning"),
  });
});
