/** The dashboard of real nodes that keep a visitor out, as a stranger or because the cluster is paused. */

import type { Page } from "playwright-core";
import { afterAll, afterEach, expect, it, onTestFinished } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";
import { adviseStranger } from "../../src/node/access/strangers.ts";
import { startTestNode } from "../../src/testing/index.ts";
import { OPERATOR_TOKEN, startPausedNode } from "../client/paused-node.ts";
import { violations } from "./axe.ts";
import { awaitText, verdict } from "./browser.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const LONG = { timeout: 180_000 };

async function signIn(page: Page, token: string): Promise<void> {
  await page.getByLabel("Token", { exact: true }).fill(token);
  await page.keyboard.press("Enter");
}

it.for(["nowhere", "loopback", "network", "anywhere"] as const)(
  "follows --anonymous-from %s in the sign-in, the warning and the list of tokens",
  LONG,
  async (from, context) => {
    await stage.begin(context);
    const node = await startTestNode({ args: ["--anonymous-from", from] });
    onTestFinished(() => node.stop());
    const local = (await stage.open("about:blank")).page;
    // Tests listen only on loopback, so this stands in for a node on 0.0.0.0.
    if (from !== "nowhere")
      await local.route("**/v1/control", (route) => route.fulfill({ json: { beyondLoopback: true } }));
    // Chromium resolves this name to the loopback address.
    await local.goto(node.url.replace("127.0.0.1", "counters.localhost"));
    if (from === "nowhere") {
      expect(await awaitText(local.locator("#access-advice"))).toBe(adviseStranger(from));
      await signIn(local, node.token);
    }
    await verdict(local, /1 of 1 node/);
    await local.getByRole("link", { name: "Operations" }).waitFor();
    expect(await local.locator("#access").getByRole("note").isVisible()).toBe(
      from === "network" || from === "anywhere",
    );

    const { page } = await stage.open("about:blank");
    await page.setExtraHTTPHeaders({ "X-Real-IP": "192.0.2.1" });
    await page.goto(`${node.url}/operations`);
    if (from === "anywhere") await page.getByRole("button", { name: "Sign in" }).click();
    else expect(await awaitText(page.locator("#access-advice"))).toBe(adviseStranger(from));
    expect(await violations(page)).toEqual([]);
    await signIn(page, node.token);
    await page.locator("#tokens-card", { hasText: `--anonymous-from ${from}` }).waitFor();
  },
);

it(
  "shows a pause instead of a lost leader, to visitors and to the operator, until the resume",
  LONG,
  async (context) => {
    await stage.begin(context);
    const early = (await stage.open("about:blank")).page;
    const { url, apiToken, resume } = await startPausedNode(async (original) => {
      await early.goto(original);
      await verdict(early, /1 of 1 node/);
    });
    const visitor = (await stage.open(url)).page;
    for (const page of [early, visitor]) {
      await page.locator("#pause").waitFor();
      await page.getByLabel("Token", { exact: true }).waitFor();
      expect(await page.locator("main").innerText()).not.toMatch(/leader|no node/i);
    }
    await early.close();
    await signIn(visitor, apiToken);
    expect(await awaitText(visitor.locator("#access-problem"))).toBeMessage("token while paused");
    expect(await violations(visitor)).toEqual([]);

    const operator = (await stage.open(url)).page;
    await signIn(operator, OPERATOR_TOKEN);
    await verdict(operator, /1 of 1 node/);
    await operator.locator("#pause", { hasText: /\d{4}-\d\d-\d\d/ }).waitFor();

    await operator.locator("#findings-card", { hasText: "paused" }).waitFor();
    await visitor.locator("#pause").getByRole("link").click();
    await visitor.locator("#repair-and-resume:target").waitFor();
    await visitor.goBack();
    await visitor.locator("#pause").waitFor();
    expect(await visitor.getByRole("button", { name: "Close" }).count()).toBe(0);

    await resume();
    await operator.locator("#findings-card", { hasText: "paused" }).waitFor({ state: "detached" });
    for (const page of [visitor, operator]) {
      await page.locator("#pause").waitFor({ state: "detached" });
      await verdict(page, /1 of 1 node/);
      expect(await page.getByLabel("Token", { exact: true }).count()).toBe(0);
    }
  },
);

it(
  "closes the sign-in form with Close or Escape, unless the page has nothing else to show",
  LONG,
  async (context) => {
    await stage.begin(context);
    const node = await startTestNode();
    onTestFinished(() => node.stop());
    const { page } = await stage.open(`${node.url}/operations`);
    const field = page.getByLabel("Token", { exact: true });
    const close = page.locator("#access").getByRole("button", { name: "Close" });
    await page.locator("#sign").click();
    await field.press("Escape");
    await field.waitFor({ state: "detached" });
    expect(await page.evaluate(() => document.activeElement?.id)).toBe("sign");

    const client = new RaftallyClient({ urls: [node.url], token: node.token, discoverMs: 0 });
    await client.setAccess({ read: ["views:"] });
    await page.goto(node.url);
    await page.locator("#list-card").waitFor();
    await close.click();
    await field.waitFor({ state: "detached" });
    await page.locator("#sign").click();
    await field.waitFor();

    await client.setAccess({});
    await page.reload();
    await field.waitFor();
    await close.waitFor({ state: "detached" });
  },
);

it("names the token's rate limit if that prevents the sign-in", LONG, async (context) => {
  await stage.begin(context);
  const node = await startTestNode();
  onTestFinished(() => node.stop());
  const client = new RaftallyClient({ urls: [node.url], token: node.token, discoverMs: 0 });
  const { token } = await client.createToken(
    "slow",
    { read: [""] },
    { rateLimit: { requests: 1, seconds: 3_600 } },
  );
  await client.setAccess({});
  await fetch(`${node.url}/v1/counters`, { headers: { authorization: `Bearer ${token}` } });
  const { page } = await stage.open(node.url);
  await signIn(page, token);
  expect(await awaitText(page.locator("#access-problem"))).toMatch(/rate limit.* 3600 s .*token.* 3\d{3} s/);
});
