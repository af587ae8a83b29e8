/** The counters view and a counter's page as in production: over https, with access required, and with many counters. */

import type { Locator, Page } from "playwright-core";
import { afterAll, afterEach, expect, it } from "vitest";
import { RaftallyClient, type Rights } from "../../src/client/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { Authority } from "../support/certificates.ts";
import { type HiddenNode, SECRET, startBalancer, startHiddenNodes } from "../support/one-address.ts";
import { until } from "../support/until.ts";
import { violations } from "./axe.ts";
import { verdict } from "./browser.ts";
import {
  beginChange,
  button,
  copyCode,
  expectMissing,
  expectText,
  runCode,
  signIn,
} from "./counter-steps.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const LONG = { timeout: 300_000 };
const AUTHORITY = new Authority();
const COUNTERS = 100_000;
const BATCH_SIZE = 1_000;

const https = (url: string): string => url.replace("http:", "https:");
const userKey = (id: number): string => `user:${String(id).padStart(5, "0")}`;
const userKeys = (first: number): string[] => Array.from({ length: 50 }, (_, at) => userKey(first + at));
const listedKeys = (page: Page): Locator => page.locator("#list-card tbody th");

/** Requires access, and returns the operator's client and a token with these permissions. */
async function requireAccess(
  nodes: readonly HiddenNode[],
  may: Rights,
): Promise<{ readonly client: RaftallyClient; readonly token: string }> {
  const urls = nodes.map(({ url }) => https(url));
  const options = { token: operatorToken(SECRET), ca: AUTHORITY.cert, timeoutMs: 60_000, discoverMs: 0 };
  const client = new RaftallyClient({ urls, ...options });
  const { token } = await client.createToken("page", may);
  await client.setAccess({});
  return { client, token };
}

async function createUsers(client: RaftallyClient): Promise<void> {
  for (let first = 0; first < COUNTERS; first += BATCH_SIZE) {
    const ids = Array.from({ length: BATCH_SIZE }, (_, at) => first + at);
    await client.batch(ids.map((id) => ({ op: "set", key: userKey(id), value: id })));
  }
}

it("finds and changes one of 100,000 counters through a load balancer", LONG, async (context) => {
  await stage.begin(context, []);
  const certificate = AUTHORITY.issue();
  const nodes = await startHiddenNodes({ size: 3, advertised: "closed", writes: "redirect", certificate });
  const { client, token } = await requireAccess(nodes, { read: ["user"], write: ["user"] });
  await createUsers(client);
  await client.batch([{ key: "secret" }, { key: "user", per: "day", by: 7 }]);
  const url = https((await startBalancer(nodes.map((node) => node.url))).url);
  const { page, context: browser, complaints } = await stage.open(`${url}/counters`);
  await signIn(page, token);
  await expectText(listedKeys(page), userKeys(0));
  await expectText(page.locator(".list-totals"), ["100,001 counters, sum 4,999,950,007"]);
  await button(page, "Next").click();
  await expectText(listedKeys(page), userKeys(50));
  await button(page, "Largest").click();
  await expectText(listedKeys(page), userKeys(COUNTERS - 50).reverse());
  const busiest = page.locator("#busiest-card tbody tr", { hasText: "+" }).first().getByRole("link");
  await until(async () => {
    await client.batch([{ key: "user:00007" }, { key: "secret", by: 99 }]);
    return busiest.isVisible();
  }, "a key is busy");
  expect(await busiest.textContent()).toBe("user:00007");
  expect(await violations(page)).toEqual([]);

  // The periods of `user` are among the other keys that start with `user:20`.
  await page.getByRole("searchbox").fill("user");
  await page.getByRole("link", { name: "Open or create" }).click();
  await expectText(page.locator("#one-history-card .one-totals dd"), ["7", "7", "0"]);
  await page.goBack();
  await page.getByRole("searchbox").fill("*:9999[89]");
  await expectText(listedKeys(page), ["user:99999", "user:99998"]);
  await page.getByRole("link", { name: "user:99998" }).click();
  await client.increment("user:99998", { by: 2, once: "order-1", hold: "1h" });
  await expectText(page.locator(".one-value"), ["100,000"]);
  await expectText(page.locator(".one-holds tbody th"), ["order-1"]);
  const dialog = await beginChange(page, "Set", "5");
  await dialog.getByLabel("includes").check();
  await button(dialog, "Set").click();
  await expectText(page.locator(".one-value"), ["5"]);
  expect((await client.get("user:99998"))?.value).toBe(5n);
  expect(await violations(page)).toEqual([]);
  expect(complaints.filter((text) => !text.includes("Failed to load resource"))).toEqual([]);

  // Two tabs share the browser's six connections to the balancer.
  const second = await browser.newPage();
  await second.goto(`${url}/counters?search=user:&page=1900`);
  await signIn(second, token);
  await expectText(listedKeys(second), userKeys(94_949));
  await button(await beginChange(page, "Delete"), "Delete").click();
  await expectMissing(page);

  // The cluster view works in the same setup. This token may not write the demo counter.
  await page.getByRole("link", { name: "Cluster", exact: true }).click();
  await verdict(page, /3 of 3 nodes, [\w-]+ leads/);
  expect(await button(page, "+1").count()).toBe(0);
  expect(await violations(page)).toEqual([]);
});

it(
  "offers code snippets that run over https, and keeps working after the node that served the page is killed",
  LONG,
  async (context) => {
    await stage.begin(context, ["curl", "redis-tools"]);
    const options = { size: 3, advertised: "own", writes: "redirect", redis: true } as const;
    const nodes = await startHiddenNodes({ ...options, certificate: AUTHORITY.issue() });
    const { client, token } = await requireAccess(nodes, { read: [""], write: [""] });
    const { leader } = await client.status();
    const home = nodes.find(({ id }) => id !== leader?.id);
    const { page } = await stage.open(`${https(home?.url ?? "")}/counters?key=it's+mine`);
    await signIn(page, token);
    await button(page, "Add 1").click();
    for (const tool of ["curl", "TypeScript", "redis-cli"] as const) {
      const code = await copyCode(page, tool);
      expect(code).toMatch(/https:|--tls/);
      await runCode(tool, code, { token, ca: AUTHORITY.cert });
    }
    await expectText(page.locator(".one-value"), ["3"]);

    home?.process.child.kill("SIGKILL");
    await button(await beginChange(page, "Add", "4"), "Add").click();
    await expectText(page.locator(".one-value"), ["7"]);
    await page.getByRole("link", { name: "All counters" }).click();
    await expectText(listedKeys(page), ["it's mine"]);
  },
);
