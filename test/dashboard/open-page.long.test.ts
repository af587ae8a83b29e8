/** A page that stays open while the cluster restarts, fails or changes its access rules. */

import { afterAll, afterEach, describe, expect, it, onTestFinished, type TestContext } from "vitest";
import { LocalCluster } from "../../chaos/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { counterAddress } from "../../src/dashboard/app/route.ts";
import { startTestNode } from "../../src/testing/index.ts";
import { raftally } from "../cli/terminal.ts";
import { awaitText, verdict } from "./browser.ts";
import { button, expectText, signIn } from "./counter-steps.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

async function startCluster(context: TestContext, size: number): Promise<LocalCluster> {
  await stage.begin(context);
  const cluster = await LocalCluster.start({ size }, "--chaos");
  onTestFinished(() => cluster.stop());
  return cluster;
}

async function startNode(context: TestContext) {
  await stage.begin(context);
  const node = await startTestNode();
  onTestFinished(() => node.stop());
  return { node, client: new RaftallyClient({ urls: [node.url], token: node.token, discoverMs: 0 }) };
}

describe("an open page", { timeout: 180_000 }, () => {
  it("injects faults after the local cluster has restarted with another control token", async (context) => {
    const cluster = await startCluster(context, 3);
    const { page } = await stage.open(cluster.home);
    await verdict(page, /3 of 3 nodes/);
    await cluster.halt();
    await cluster.launch("--chaos");
    const authorization = `Bearer ${cluster.controlEndpoint().token}`;
    await page.waitForRequest((request) => request.headers()["authorization"] === authorization);
    await page.locator('.chaos-node[data-node="n3"] button', { hasText: /^Kill/ }).click();
    await page.locator('.chaos-node[data-node="n3"][data-state="stopped"]').waitFor();
  });

  it("shows an unchanged counter as live again after its node has restarted", async (context) => {
    const cluster = await startCluster(context, 1);
    await cluster.client().increment("visits");
    const { page } = await stage.open(cluster.home + counterAddress("visits"));
    const tag = page.locator("#one-summary .tag");
    await expectText(tag, ["live"]);
    await cluster.halt();
    await expectText(tag, ["connecting"]);
    await cluster.launch();
    await expectText(tag, ["live"]);
  });

  it("says in one sentence that a click's outcome is unknown after minutes without a response", async (context) => {
    const { node } = await startNode(context);
    const { page } = await stage.open("about:blank");
    await page.clock.install();
    await page.route("**/increment", (route) => route.abort("connectionreset"));
    await page.goto(node.url);
    await button(page, "+1").click();
    const result = page.locator('.counter-result[data-tone="bad"]');
    while ((await result.count()) === 0) await page.clock.fastForward(10_000);
    expect(await result.textContent()).toBeMessage("unconfirmed click");
  });

  it("signs out when the user revokes the page's own token while tokens are optional", async (context) => {
    const { node, client } = await startNode(context);
    const { token } = await client.createToken("admin", { read: [""], operate: [""] });
    const { page } = await stage.open(`${node.url}/operations`);
    await button(page, "Sign in").click();
    await signIn(page, token);
    await page.getByRole("button", { name: /^Revoke/ }).click();
    await button(page.getByRole("dialog"), "Revoke").click();
    expect(await awaitText(page.locator("#access-problem"))).toBeMessage("revoked token");
    expect([
      await button(page, "Sign out").count(),
      await page.evaluate(() => sessionStorage.length),
    ]).toEqual([0, 0]);
  });

  it("stops asking for a token after `access open`", async (context) => {
    const { node, client } = await startNode(context);
    await client.setAccess({});
    const { page } = await stage.open(node.url);
    const field = page.getByLabel("Token", { exact: true });
    await field.waitFor();
    await raftally(["access", "open"], { RAFTALLY_URL: node.url, RAFTALLY_TOKEN: node.token });
    await field.waitFor({ state: "detached" });
    await verdict(page, /1 of 1 node/);
  });
});

it("a token's expiry can be a date or a time as the page prints it, but not in the past", {
  timeout: 180_000,
}, async (context) => {
  const { node, client } = await startNode(context);
  const { page } = await stage.open(`${node.url}/operations`);
  await button(page, "Sign in").click();
  await signIn(page, node.token);
  const dialog = page.getByRole("dialog");
  for (const [name, expires] of [
    ["date", "2100-01-31"],
    ["time", "2100-01-31 09:30:15 UTC"],
    ["past", "2020-01-31"],
  ] as const) {
    await button(page, "Create token").click();
    await dialog.getByLabel("Name").fill(name);
    await dialog.getByLabel("Expires").fill(expires);
    await button(dialog, "Create").click();
    await (name === "past" ? dialog.getByRole("alert").waitFor() : dialog.waitFor({ state: "detached" }));
  }
  await page.getByText("2100-01-31 09:30:15 UTC").waitFor();
  expect((await client.tokens()).tokens).toMatchObject([
    { name: "date", expiresAt: "2100-01-31T00:00:00.000Z" },
    { name: "time", expiresAt: "2100-01-31T09:30:15.000Z" },
  ]);
});
