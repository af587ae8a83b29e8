/** The dashboard of a cluster without `--chaos`, in a browser with real nodes. */

import { readFileSync } from "node:fs";
import type { Page } from "playwright-core";
import { afterAll, afterEach, expect, it, onTestFinished } from "vitest";
import { Balancer } from "../../chaos/cluster/balancer.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { counterAddress, limitsAddress } from "../../src/dashboard/app/route.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { SECRET, startHiddenNodes } from "../support/one-address.ts";
import { until } from "../support/until.ts";
import { violations } from "./axe.ts";
import { verdict } from "./browser.ts";
import { beginChange, button, copyCode, expectText, runCode, signIn } from "./counter-steps.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const LONG = { timeout: 300_000 };
const TOKEN = operatorToken(SECRET);
const HUGE = 2n ** 62n;
const KEY = "-a\u200b\u00a0%s'😀";
const ESCAPED = "-a<U+200B><U+00A0>%s'😀";

function operator(url: string): RaftallyClient {
  return new RaftallyClient({ urls: [url], token: TOKEN, timeoutMs: 60_000, discoverMs: 0 });
}

function link(page: Page, name: string): Promise<void> {
  return page.getByRole("link", { name, exact: true }).click();
}

/** Starts nginx as the manual configures it, with the cluster under /tools/raftally/, and returns that URL. */
async function startProxy(urls: readonly string[]): Promise<string> {
  const guide = readFileSync(new URL("../../docs/getting-started/dashboard.md", import.meta.url), "utf8");
  const [, documented = ""] = /```nginx\n(.*?)```/s.exec(guide) ?? [];
  const location = documented
    .replaceAll("/raftally", "/tools/raftally")
    .replace("127.0.0.1:4000", "raftally");
  const proxy = await Balancer.start(
    { file: "nginx.conf", program: "nginx" },
    urls.map((url) => new URL(url).host),
    (text) => text.replace("location / {", `${location}\nlocation / {`),
  );
  onTestFinished(() => proxy.stop());
  return `${proxy.url}/tools/raftally/`;
}

async function showsTraffic(page: Page, client: RaftallyClient): Promise<void> {
  await client.policies.put("api", { max: 1, per: "year" });
  for (let call = 0; call < 4; call++) await client.limit({ policy: "api", subject: "acme" });
  const figures = page.locator(".traffic-value");
  await until(async () => {
    await client.increment("orders");
    await expect(client.increment("orders", { max: 0 })).rejects.toThrow();
    const texts = await figures.allTextContents();
    return texts.every((text) => Number.parseFloat(text) > 0) && texts[3] === "3";
  }, "every figure shows the traffic");
}

it(
  "works under an nginx sub-path, shows traffic and findings without scrolling, and stays signed in",
  LONG,
  async (context) => {
    await stage.begin(context, ["nginx"]);
    const nodes = await startHiddenNodes({ size: 3, advertised: "closed", writes: "forward" });
    const home = await startProxy(nodes.map(({ url }) => url));
    const client = operator(nodes[0]?.url ?? "");
    const days = [1, 2, 3].map(
      (day) => ({ key: "visits/%", per: "day", at: `2026-03-0${day}T12:00:00Z`, by: day }) as const,
    );
    await client.batch([...days, { key: "seats", by: 4, once: "order-1", hold: "1h" }]);
    await client.setAccess({ count: ["views:"] });
    const { page, complaints } = await stage.open(home, { height: 720 });
    const requested: string[] = [];
    page.on("request", (request) => requested.push(request.url()));
    await signIn(page, TOKEN);
    await page.reload();
    await verdict(page, /3 of 3 nodes/);
    await showsTraffic(page, client);
    await page.locator("#findings-card .ops-result").waitFor();
    for (const part of ["#verdict", "#traffic-card", "#findings-card", ".nodes"]) {
      const { y = 0, height = Number.NaN } = (await page.locator(part).boundingBox()) ?? {};
      expect(y + height, part).toBeLessThan(720);
    }
    expect(await violations(page)).toEqual([]);

    await link(page, "Counters");
    await expectText(page.locator("#list-card tr:has-text('visits/%') a"), [
      "visits/%",
      "2026-03-03",
      "3 periods",
    ]);
    await expectText(page.locator("#list-card tr:has-text('seats') td"), ["", "44 held"]);
    const download = page.waitForEvent("download");
    await button(page, "Save as CSV").click();
    expect(readFileSync(await (await download).path(), "utf8")).toContain(
      "seats,4,,4\nvisits/%:2026-03-01,1,,0\n",
    );
    await link(page, "3 periods");
    await expectText(page.locator("#list-card .value"), ["1", "2", "3"]);
    await link(page, "visits/%:2026-03-02");
    await page.reload();
    await button(await beginChange(page, "Add", "5"), "Add").click();
    await expectText(page.locator(".one-value"), ["7"]);
    expect(await copyCode(page, "curl")).toContain(`${home}v1/counters/`);
    for (const view of ["Limits", "Operations", "Cluster"]) {
      await link(page, view);
      await page.locator(".card").first().waitFor();
      const links = await page.evaluate(() => [...document.links].map(({ href }) => href));
      requested.push(...links);
    }
    const { origin } = new URL(home);
    expect(requested.filter((url) => url.startsWith(origin) && !url.startsWith(home))).toEqual([]);

    const footer = await page.locator("#foot").textContent();
    const victim = nodes.find(({ id }) => !footer?.includes(`Page from ${id}`));
    victim?.process.child.kill("SIGKILL");
    await page
      .locator("#findings-card .ops-result", { hasText: `${victim?.id}` })
      .waitFor({ timeout: 90_000 });
    expect(complaints.filter((text) => /^(?:exception|policy)/.test(text))).toEqual([]);
  },
);

/** Expects that no number is split over lines, nothing is wider than the window, and no text has invisible characters. */
async function expectLegible(page: Page): Promise<void> {
  const faults = await page.evaluate(() => {
    const found: string[] = [];
    const texts = document.createTreeWalker(document.documentElement, NodeFilter.SHOW_TEXT);
    for (let node = texts.nextNode(); node !== null; node = texts.nextNode()) {
      const text = node.textContent ?? "";
      if (/[\u200b\u00a0]/.test(text)) found.push(`invisible: ${text}`);
      for (const { 0: number, index } of text.matchAll(/-?\d+(?:,\d{3})+/g)) {
        const range = new Range();
        range.setStart(node, index);
        range.setEnd(node, index + number.length);
        if (range.getClientRects().length > 1) found.push(`wrapped: ${node.parentElement?.outerHTML}`);
      }
    }
    for (const box of document.querySelectorAll("html, .card, dialog, .list-scroll"))
      if (box.scrollWidth > box.clientWidth)
        found.push(`too wide: ${box.tagName} ${box.id} ${box.className}`);
    return found;
  });
  expect(faults, page.url()).toEqual([]);
}

it(
  "wraps no number across lines on a phone, and escapes invisible characters in every view",
  LONG,
  async (context) => {
    await stage.begin(context, ["curl", "redis-tools"]);
    const [node] = await startHiddenNodes({ size: 1, advertised: "own", writes: "forward", redis: true });
    const url = node?.url ?? "";
    const client = operator(url);
    await client.increment(KEY, { by: -HUGE, event: KEY });
    await client.increment(KEY, { by: -HUGE / 2n, once: `${KEY}2`, hold: "1h" });
    await client.increment(KEY, { by: HUGE, per: "day" });
    await client.policies.put("bytes", { max: HUGE, per: "year" });
    for (const cost of [HUGE, 1]) await client.limit({ policy: "bytes", subject: KEY, cost });
    await client.createToken("narrow", { read: [KEY] });
    const { page } = await stage.open(url + counterAddress(KEY), { width: 320, height: 640 });
    await page.locator(".one-holds td, #one-statement-card td, .bars").nth(7).waitFor();
    await expectLegible(page);
    expect(await page.title()).toContain(ESCAPED);
    for (const tool of ["curl", "TypeScript", "redis-cli"] as const)
      expect(await runCode(tool, await copyCode(page, tool), { token: TOKEN })).toContain(
        `${-HUGE - HUGE / 2n}`,
      );
    await beginChange(page, "Add", "1");
    await expectLegible(page);

    await page.goto(`${url}/counters`);
    await until(async () => {
      await client.increment(KEY);
      return page.locator("#busiest-card tbody tr", { hasText: "+" }).isVisible();
    }, "the key is busy");
    await expectLegible(page);
    await page.goto(url + limitsAddress("bytes", KEY));
    for (const part of [".limits-used", "#refused-card td", "#policies-card td"])
      await page.locator(part).first().waitFor();
    await expectLegible(page);
    await link(page, "Operations");
    await button(page, "Sign in").click();
    await signIn(page, TOKEN);
    await page.locator("#tokens-card", { hasText: ESCAPED }).waitFor();
    await expectLegible(page);
    await link(page, "Cluster");
    await page.locator("#findings-card .ops-result").waitFor();
    await expectLegible(page);
  },
);
