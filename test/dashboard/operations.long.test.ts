/** The operations view, in a browser with real nodes. */

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { Redis } from "ioredis";
import type { Page } from "playwright-core";
import { afterAll, afterEach, expect, it, onTestFinished } from "vitest";
import { NodeClient, RaftallyClient } from "../../src/client/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { start } from "../cli/processes.ts";
import { raftally } from "../cli/terminal.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { Authority } from "../support/certificates.ts";
import { type HiddenNode, SECRET, startBalancer, startHiddenNodes } from "../support/one-address.ts";
import { until } from "../support/until.ts";
import { Receiver } from "../support/webhook-receiver.ts";
import { violations } from "./axe.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

async function operate(url: string, line: string): Promise<string> {
  const { exitCode, out, error } = await raftally([...line.split(" "), "--url", url], {
    RAFTALLY_SECRET: SECRET,
  });
  expect(exitCode, error).toBe(0);
  return out;
}

function temporaryFile(name: string): string {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  return join(directory.path, name);
}

async function signIn(page: Page, token: string): Promise<void> {
  await page.getByLabel("Token", { exact: true }).fill(token);
  await page.keyboard.press("Enter");
}

/** Waits for the color transitions to end, because axe would measure the contrast in the middle of them. */
async function switchToDark(page: Page): Promise<void> {
  await page.getByRole("button", { name: "Switch to dark" }).click();
  await page.waitForFunction(() => !document.getAnimations().some((each) => each instanceof CSSTransition));
}

async function sendUnsupportedCommand({ redisPort }: HiddenNode): Promise<void> {
  const redis = new Redis(redisPort, "127.0.0.1");
  await expect(redis.lpush("queue", "job")).rejects.toThrow();
  redis.disconnect();
}

async function checkAgain(page: Page, code: string): Promise<void> {
  await expect
    .poll(
      async () => {
        await page.getByRole("button", { name: "Check again" }).click();
        await page.getByRole("button", { name: "Check again" }).waitFor();
        return findingCodes(page);
      },
      { timeout: 60_000 },
    )
    .toContain(code);
}

async function findingCodes(page: Page): Promise<readonly string[]> {
  return withoutMachineFindings(await page.locator(".ops-finding-head code").allTextContents());
}

/** Leaves out the findings that depend on the load and the disk of the test machine. */
function withoutMachineFindings(codes: readonly string[]): readonly string[] {
  return codes.filter(
    (code) => !["slow-fsync", "slow-node", "disk-nearly-full", "short-timeout"].includes(code),
  );
}

/** Creates the token `shop` with every option, and returns its secret. */
async function createToken(page: Page): Promise<string> {
  await page.getByRole("button", { name: "Create token" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Name").fill("admin");
  await dialog.getByLabel("Key prefix 1").fill("<b>stock:");
  await dialog.getByRole("button", { name: "Add permission" }).click();
  await dialog.getByLabel("Permission 2", { exact: true }).selectOption("count");
  await dialog.getByLabel("Expires").fill("90d");
  await dialog.getByLabel("Tenant").fill("acme");
  await dialog.getByLabel("Rate limit").fill("500");
  await dialog.getByLabel("Per seconds").fill("2");
  await dialog.getByRole("button", { name: "Create" }).click();
  await dialog.getByRole("alert").filter({ hasText: "A token named admin already exists" }).waitFor();
  expect(await violations(page)).toEqual([]);
  await dialog.getByLabel("Name").fill("shop");
  await page.keyboard.press("Enter");
  return page.getByLabel("Secret of shop").inputValue();
}

async function revoke(page: Page, name: string, choice: "Cancel" | "Revoke"): Promise<void> {
  await page.getByRole("button", { name: `Revoke ${name}` }).click();
  await page.getByRole("dialog").getByRole("button", { name: choice }).click();
  await page.getByRole("dialog").waitFor({ state: "hidden" });
}

it("shows doctor findings, backups, tokens and refused Redis commands to operators only, behind a balancer", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const nodes = await startHiddenNodes({ size: 3, advertised: "closed", writes: "redirect", redis: true });
  const balancer = await startBalancer(nodes.map(({ url }) => url));
  const { url } = balancer;
  // A node's first scrape loads a library, which on a busy machine can outlast the page's timeout.
  for (const node of nodes) await (await fetch(`${node.url}/metrics`)).text();
  for (const node of nodes.slice(1)) await sendUnsupportedCommand(node);
  const admin = JSON.parse(await operate(url, "token create admin --may read,operate --json")).token;
  await operate(url, "access require --anyone-may count=views:");
  const { index } = JSON.parse(await operate(url, `backup ${temporaryFile("one.backup")} --json`));

  const { page, complaints } = await stage.open(`${url}/operations`);
  await signIn(page, admin);
  await page.locator("#doctor-card", { hasText: "Asked 3 nodes" }).waitFor();
  const unsupported = "redis-unsupported-command";
  expect(await findingCodes(page)).toEqual([unsupported, unsupported, "anonymous-count"]);
  expect(await page.locator("#doctor-card").textContent()).not.toMatch(/could not/);
  const refused = await page.locator('#refusals-card td[data-label="Node"]').allTextContents();
  expect(refused.toSorted()).toEqual(["raftally-1", "raftally-2"]);
  await page.locator("#backups-card", { hasText: `0 counters at log index ${index}` }).waitFor();

  const secret = await createToken(page);
  const row = page.locator("#tokens-card tr", { hasText: "shop" });
  expect(await row.textContent()).toMatch(/read <b>stock:\*count \*acme500 per 2 s(?!.*Never)/);
  expect(await violations(page)).toEqual([]);
  await page.getByRole("button", { name: "Done" }).click();
  await page.getByLabel("Secret of shop").waitFor({ state: "detached" });
  await revoke(page, "shop", "Cancel");

  const restricted = await stage.open(`${url}/operations`, { width: 390, scheme: "dark" });
  await signIn(restricted.page, secret);
  await restricted.page.getByRole("button", { name: "Sign out" }).waitFor();
  await restricted.page.getByText("This view is for operators").waitFor();
  expect(await restricted.page.locator("#tokens-card").count()).toBe(0);
  expect(await violations(restricted.page)).toEqual([]);
  await restricted.context.close();

  await revoke(page, "shop", "Revoke");
  await row.waitFor({ state: "detached" });
  expect(await operate(url, "token list")).not.toContain("shop");

  balancer.route(nodes.slice(1).map((node) => node.url));
  nodes[0]?.process.child.kill("SIGKILL");
  await checkAgain(page, "unreachable-peer");
  await page.setViewportSize({ width: 390, height: 800 });
  await switchToDark(page);
  expect(await violations(page)).toEqual([]);
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(390);

  await revoke(page, "admin", "Revoke");
  await page.locator("#doctor-card").waitFor({ state: "detached" });
  expect(await page.content()).not.toContain("LPUSH");
  expect(complaints.filter((text) => /^(?:exception|policy)/.test(text))).toEqual([]);
});

it("works over https with 100,000 counters, and with open access requires sign-in only to manage tokens", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const certificate = new Authority().issue({ ends: new Date(Date.now() + 5 * 86_400_000) });
  const nodes = await startHiddenNodes({ size: 3, advertised: "own", writes: "forward", certificate });
  const url = nodes[0]?.url ?? "";
  const table = temporaryFile("counters.csv");
  writeFileSync(table, `key,value\n${Array.from({ length: 100_000 }, (_, at) => `item:${at},1\n`).join("")}`);
  await operate(url, `import ${table} --yes`);

  const {
    page,
    context: browser,
    complaints,
  } = await stage.open(`${url.replace("http", "https")}/operations`);
  await page.locator("#backups-card", { hasText: /None recorded.*Not scheduled/ }).waitFor();
  await page.locator("#doctor-card", { hasText: "Asked 3 nodes" }).waitFor();
  expect(await findingCodes(page)).toEqual([
    "certificate-ends",
    "certificate-ends",
    "certificate-ends",
    "open-access",
  ]);
  const finding = page.locator(".ops-findings li", { hasText: "certificate-ends" }).first();
  expect(await finding.textContent()).toMatch(/What to do: \w+/);
  const [manual] = await Promise.all([browser.waitForEvent("page"), finding.getByRole("link").click()]);
  await manual.locator("#https:target").waitFor({ state: "attached" });
  await manual.close();
  await page.getByText("No Redis command has been refused.").waitFor();
  expect(await page.getByRole("button", { name: "Create token" }).count()).toBe(0);
  expect(await violations(page)).toEqual([]);

  await operate(url, `backup ${temporaryFile("all.backup")}`);
  const { out: token } = await raftally(["token", "operator"], { RAFTALLY_SECRET: SECRET });
  await new NodeClient(url, { token }).announceBackup("6h");
  await page.getByRole("button", { name: "Sign in" }).click();
  await signIn(page, token);
  await page
    .locator("#backups-card", { hasText: /with 100,000 counters.*Within (?:6 h|5 h 5\d min)/ })
    .waitFor();
  await new NodeClient(url, { token }).reportBackupLog({ copiedUntil: Date.now() - 630_000 });
  await page.locator("#backups-card .ops-problem", { hasText: /At most 1\d min of writes/ }).waitFor();
  await page.getByRole("button", { name: "Create token" }).click();
  await page.getByRole("dialog").getByLabel("Name").fill("reports");
  await page.keyboard.press("Enter");
  const secret = await page.getByLabel("Secret of reports").inputValue();
  await browser.grantPermissions(["clipboard-read", "clipboard-write"]);
  await page.getByRole("button", { name: "Copy" }).click();
  await page.getByRole("button", { name: "Copied" }).waitFor();
  expect(await page.evaluate(() => navigator.clipboard.readText())).toBe(secret);
  await switchToDark(page);
  expect(await violations(page)).toEqual([]);
  expect(complaints.filter((text) => /^(?:exception|policy)/.test(text))).toEqual([]);

  await new NodeClient(url, { token }).announceBackup("1ms");
  const balancer = await startBalancer(nodes.map((node) => node.url));
  const proxied = await stage.open(`${balancer.url.replace("http", "https")}/operations`, { width: 390 });
  await proxied.page.locator("#backups-card", { hasText: "Overdue by" }).waitFor();
  await proxied.page.locator("#doctor-card", { hasText: "Asked 3 nodes" }).waitFor();
  expect(await violations(proxied.page)).toEqual([]);
});

it("reports the findings of raftally doctor, and a failing webhook even without a token", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const [node] = await startHiddenNodes({ size: 1, advertised: "own", writes: "redirect" });
  const url = node?.url ?? "";
  const token = operatorToken(SECRET);
  const client = new RaftallyClient({ urls: [url], token, timeoutMs: 60_000 });
  const receiver = await Receiver.start();
  receiver.respond = () => 503;
  receiver.secret = (await client.webhooks.add(receiver.url)).secret;
  await client.policies.put("tokens", { max: 10, per: "month", notifyAt: [50] });
  await client.limit({ policy: "tokens", subject: "acme", cost: 6 });
  await until(async () => (await client.webhooks.list())[0]?.state === "behind", "the webhook fails");

  const { page } = await stage.open(`${url}/operations/?from=chat`);
  const finding = page.locator(".ops-findings li", { hasText: "webhook-behind" });
  await checkAgain(page, "webhook-behind");
  expect(page.url()).toBe(`${url}/operations?from=chat`);
  expect(await finding.textContent()).toContain("HTTP 503");
  await page.getByRole("button", { name: "Sign in" }).click();
  await signIn(page, token);
  await finding.filter({ hasText: "parked" }).waitFor();
  const { out } = await raftally(["doctor", "--json", "--url", url], { RAFTALLY_TOKEN: token });
  const codes = JSON.parse(out).findings.map(({ code }: { code: string }) => code);
  expect(await findingCodes(page)).toEqual(withoutMachineFindings(codes));
});

it("explains an outage on each card in one sentence, without the client's attempts", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const nodes = await startHiddenNodes({ size: 3, advertised: "own", writes: "redirect" });
  const { page } = await stage.open(`${nodes[0]?.url}/operations`);
  await page.getByRole("button", { name: "Sign in" }).click();
  await signIn(page, operatorToken(SECRET));
  await page.locator("#tokens-card", { hasText: "--anonymous-from" }).waitFor();
  for (const stopped of [nodes.slice(1), nodes.slice(0, 1)]) {
    for (const node of stopped) node.process.child.kill("SIGKILL");
    await Promise.all(stopped.map((node) => node.process.ended));
    await page.getByRole("link", { name: "Limits" }).click();
    await page.getByRole("link", { name: "Operations" }).click();
    for (const card of ["tokens", "webhooks", "changes"]) {
      const alert = page.locator(`#${card}-card`).getByRole("alert");
      expect(await alert.textContent({ timeout: 60_000 })).toMatch(/^The cluster is unavailable/);
    }
    expect((await page.getByRole("alert").allTextContents()).join()).not.toMatch(
      /http:|fetch|attempt|[A-Z]_[A-Z]/,
    );
  }
});

it("links the doctor's advice to a running node, and shows no result once every node is down", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const nodes = await startHiddenNodes({ size: 3, advertised: "own", writes: "redirect" });
  const [home, ...others] = nodes;
  const { page } = await stage.open(`${home?.url}/operations`);
  const doctor = page.locator("#doctor-card");
  await doctor.locator(".ops-result", { hasText: "Asked 3 nodes" }).waitFor();
  home?.process.child.kill("SIGKILL");
  const link = doctor.getByRole("link", { name: /^Manual/ }).first();
  const readOrigin = () => link.evaluate((one: HTMLAnchorElement) => one.origin);
  await expect.poll(readOrigin).toBeOneOf(others.map(({ url }) => url));
  for (const node of others) node.process.child.kill("SIGKILL");
  await doctor.getByRole("alert").waitFor({ timeout: 60_000 });
  expect(await doctor.locator(".ops-result").count()).toBe(0);
});

it("dates the last backup by its snapshot, although its download was slow", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const [node] = await startHiddenNodes({ size: 1, advertised: "own", writes: "redirect" });
  const url = node?.url ?? "";
  let snapshotMs = 0;
  const proxy = createServer(async (request, response) => {
    const { method = "GET", headers } = request;
    const body = method === "PUT" ? await text(request) : null;
    const passed = { Authorization: headers.authorization ?? "", "Content-Type": "application/json" };
    const answer = await fetch(url + request.url, { method, headers: passed, body });
    if (request.url === "/v1/backup") {
      snapshotMs = Date.now();
      await until(() => Date.now() > snapshotMs + 3_000, "the slow download");
    }
    response.writeHead(answer.status).end(Buffer.from(await answer.arrayBuffer()));
  }).listen(0, "127.0.0.1");
  onTestFinished(() => void proxy.close());
  await once(proxy, "listening");
  await operate(
    `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
    `backup ${temporaryFile("slow.backup")}`,
  );
  const { page } = await stage.open(`${url}/operations`);
  const shown = await page.locator("#backups-card dd", { hasText: "log index" }).textContent();
  const [time = ""] = /\d{4}-.* UTC/.exec(shown ?? "") ?? [];
  expect(Date.parse(time)).toBeLessThan(snapshotMs + 2_000);
});

it("judges the backups of a node that shows the past by that node's clock", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const startDev = async (...flags: string[]): Promise<{ url: string; token: string }> =>
    JSON.parse((await start(["dev", "--port", "0", "--json", ...flags]).until(/^\{"url".*$/m))[0]);
  const real = await startDev("--secret", SECRET);
  const node = new NodeClient(real.url, { token: operatorToken(SECRET) });
  const file = temporaryFile("past.backup");
  await node.announceBackup("20s");
  await operate(real.url, `backup ${file}`);
  const { due = "" } = await node.backupStatus();
  const { url, token } = await startDev("--from-backup", file);
  await until(() => Date.now() > Date.parse(due), "the real backup is overdue");

  const { page } = await stage.open(`${url}/operations`);
  await signIn(page, token);
  await page.locator("#backups-card", { hasText: /Next backup.*Within/ }).waitFor();
});
