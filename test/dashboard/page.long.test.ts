/** The page against a real cluster, in a real browser: every panel, and no count lost while the leader is killed. */

import { readFileSync } from "node:fs";
import type { Page } from "playwright-core";
import { afterAll, afterEach, expect, it, onTestFinished } from "vitest";
import { DEMO_KEY } from "../../src/dashboard/live/demo.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { until } from "../support/until.ts";
import { awaitText, showsDots, verdict } from "./browser.ts";
import { FakeCluster } from "./fake-cluster.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const HEALTHY = /3 of 3 nodes, \w+ leads term \d+, can lose 1 more/;

/** What the big counter shows; undefined while it shows none. */
async function shown(page: Page): Promise<number | undefined> {
  const text = await page.locator(".counter-value .sr").textContent();
  return /^-?\d+$/.test(text ?? "") ? Number(text) : undefined;
}

async function sees(page: Page, value: number): Promise<void> {
  await page
    .waitForFunction(
      (wanted) => document.querySelector(".counter-value .sr")?.textContent === wanted,
      String(value),
      { polling: "raf", timeout: 20_000 },
    )
    .catch(async () => expect(await shown(page)).toBe(value));
}

it("shows a running cluster in every panel, without console errors or CSP violations", {
  timeout: 180_000,
}, async (context) => {
  const cluster = await stage.real(context);
  const { page, complaints } = await stage.open(cluster.home);
  await verdict(page, HEALTHY);
  const leader = await cluster.leader();
  await page.locator(".counter-one").click();
  await sees(page, 1);
  await page.locator(`.topology-node[data-node="${leader}"][data-look="leader"]`).waitFor();
  expect(await page.locator('.topology-node[data-look="follower"]').count()).toBe(2);
  await expect.poll(() => showsDots(page)).toBe(true);
  await page.locator('.log-lane .log-cell[data-state="applied"]').first().waitFor();
  expect(await page.locator(".log-lane").count()).toBe(3);
  expect(await page.locator("#nodes tbody").first().locator("tr").count()).toBe(3);
  await page.locator("#charts canvas").nth(3).waitFor();
  await page.locator("#events", { hasText: `${leader} won the election` }).waitFor();
  await page.locator("#promises", { hasText: /acknowledged/ }).waitFor();
  expect(await page.locator("#chaos-card").isVisible()).toBe(true);
  expect(complaints).toEqual([]);
});

it("counts each of 25 clicks exactly once while the leader is killed from the page", {
  timeout: 180_000,
}, async (context) => {
  const cluster = await stage.real(context);
  const { page } = await stage.open(cluster.home);
  await verdict(page, HEALTHY);
  const leader = await cluster.leader();
  const before = await cluster.value(DEMO_KEY);
  await sees(page, before);
  const one = page.locator(".counter-one");
  for (let click = 0; click < 5; click++) await one.click();
  // Watched from before the kill: the node is back after ten seconds, and the clicks may take longer than that.
  const succeeded = verdict(page, new RegExp(`2 of 3 nodes, (?!${leader})\\w+ leads term`), 60_000);
  await page.getByRole("button", { name: "Kill the leader" }).click();
  await Promise.all([
    succeeded,
    (async () => {
      for (let click = 0; click < 15; click++) await one.click();
    })(),
  ]);
  for (let click = 0; click < 5; click++) await one.click();
  await sees(page, before + 25);
  expect(await cluster.value(DEMO_KEY)).toBe(before + 25);
  await page.locator(".chaos-deeds", { hasText: `Killed the leader, ${leader}` }).waitFor();
  expect(await page.locator(".chaos-command").first().textContent()).toBe(
    `npx raftally local kill ${leader}`,
  );
  await cluster.heal();
  await verdict(page, HEALTHY);
  await until(async () => (await cluster.value(DEMO_KEY)) === before + 25, "the count stays");
});

it("the load generator keeps counting through a leader kill, and stops when the user leaves the view", {
  timeout: 180_000,
}, async (context) => {
  const cluster = await stage.real(context);
  await fetch(`${cluster.home}/v1/counters/visits/increment`, { method: "POST" });
  const before = await cluster.value(DEMO_KEY);
  const { page } = await stage.open(cluster.home);
  await verdict(page, HEALTHY);
  const hammer = page.getByRole("switch", { name: "Hammer" });
  await hammer.click();
  await page.locator(".counter-under", { hasText: "a second" }).waitFor();
  // Watched from before the kill: the node is back after ten seconds, and a click on a busy page may take longer.
  await Promise.all([
    verdict(page, /2 of 3 nodes, \w+ leads term/, 60_000),
    page.getByRole("button", { name: "Kill the leader" }).click(),
  ]);
  const atElection = (await shown(page)) ?? 0;
  await until(async () => ((await shown(page)) ?? 0) > atElection, "the count rises again");

  await page.getByRole("link", { name: DEMO_KEY }).click();
  await page.locator("#counter-card .counter-one").waitFor({ state: "detached" });
  await page.goBack();
  expect(await hammer.getAttribute("aria-checked")).toBe("false");
  await page.locator(".chaos-deeds", { hasText: "Killed the leader" }).waitFor();
  // While the page hammers, it always has clicks under way.
  const clicks = page.locator(".promise", { hasText: "own clicks", hasNotText: "under way" });
  const counted = Number((await clicks.locator(".promise-figure").textContent())?.replaceAll(",", ""));
  await sees(page, before + counted);
  await page.locator(".promise", { hasText: "No count is lost" }).getByText("0", { exact: true }).waitFor();
  await expect.poll(() => page.title()).toMatch(/of 3 nodes/);
  await cluster.heal();
  expect([await cluster.value(DEMO_KEY), await cluster.value("visits")]).toEqual([before + counted, 1]);

  for (const isOn of [true, false]) {
    await page.keyboard.press("h");
    await page.getByRole("switch", { name: "Hammer", checked: isOn }).waitFor();
  }
  await clicks.waitFor();
  await page.keyboard.press("b");
  expect(await page.locator(":focus").textContent()).toMatch(/^Kill the leader/);
});

it("does not mark the counter's value as stale on an idle cluster after a leadership transfer", {
  timeout: 180_000,
}, async (context) => {
  const cluster = await stage.real(context);
  await fetch(`${cluster.home}/v1/counters/${DEMO_KEY}/increment`, { method: "POST" });
  const leader = await cluster.leader();
  // The page comes from one follower, and the other one is to lead.
  const [home, next] = ["n1", "n2", "n3"].filter((id) => id !== leader);
  const urlOf = (id = ""): string => cluster.urls[Number(id.slice(1)) - 1] ?? "";
  const { page } = await stage.open(urlOf(home));
  await verdict(page, HEALTHY);
  // On a busy machine, a transfer can time out, and the leader can change by itself.
  const handOver = (to: string | undefined): Promise<unknown> =>
    until(async () => {
      if ((await cluster.leader()) === to) return true;
      await fetch(`${cluster.home}/v1/cluster/transfer`, {
        method: "POST",
        headers: {
          "Content-Type": "application/json",
          Authorization: `Bearer ${operatorToken(cluster.plan().secret)}`,
        },
        body: JSON.stringify({ to }),
      });
      return false;
    }, `${to} leads`);
  await handOver(leader);
  await Promise.all([
    page.waitForRequest((request) => request.url().startsWith(`${urlOf(next)}/v1/watch?key=`)),
    handOver(next),
  ]);
  await page.locator(".counter-under", { hasText: /^revision \d+$/ }).waitFor();
  const waiting = await page.evaluate(async () => {
    const began = performance.now();
    let frames = 0;
    while (performance.now() - began < 3_000) {
      await new Promise((resolve) => requestAnimationFrame(resolve));
      if (document.querySelector(".counter-under")?.textContent?.startsWith("revision") !== true) frames += 1;
    }
    return frames;
  });
  expect(waiting).toBe(0);
});

it("filters the cluster events by text and by kind, and exports all events as JSON", {
  timeout: 180_000,
}, async (context) => {
  const cluster = await stage.real(context);
  const { page } = await stage.open(cluster.home);
  const elections = page.locator("#events li", { hasText: "won the election" });
  await elections.first().waitFor();
  await page.keyboard.press("e");
  await page.keyboard.type("WON election");
  await page.locator("#events li", { hasNotText: "won" }).first().waitFor({ state: "detached" });
  expect(await elections.count()).toBeGreaterThan(0);
  await page.getByRole("button", { name: "Elections", pressed: true }).click();
  expect(await awaitText(page.locator("#events > p"))).toBeMessage("no matching event");
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: "Save as JSON" }).click();
  expect(readFileSync(await (await download).path(), "utf8")).toContain("won the election");
});

it("reaches all nodes at IPv6 addresses without a CSP violation", {
  timeout: 180_000,
}, async (context) => {
  await stage.recorded(context, 3, "ipv6");
  const recorded = await FakeCluster.start(3, "::1");
  onTestFinished(() => recorded.close());
  const { page, complaints } = await stage.open(recorded.url);
  await verdict(page, /3 of 3 nodes/);
  expect(complaints).toEqual([]);
});

it("shows no chaos panel if the cluster was started without --chaos", {
  timeout: 180_000,
}, async (context) => {
  const recorded = await stage.recorded(context, 3);
  const { page } = await stage.open(recorded.url);
  await verdict(page, /3 of 3 nodes/);
  expect(await page.locator("#chaos-card").isVisible()).toBe(false);
  expect(await page.locator("#chaos button").count()).toBe(0);
});

it("says that no comparison has run while the replicas report no common index", {
  timeout: 180_000,
}, async (context) => {
  const recorded = await stage.recorded(context, 3);
  const { page } = await stage.open(recorded.url);
  const tile = page.locator(".promise", { hasText: "All replicas" });
  await tile.locator('.tag[data-tone="good"]').waitFor();
  for (const at of [1, 2, 3]) recorded.set(`n${at}`, { status: { applied: at }, picture: { digests: [] } });
  expect(await awaitText(tile.locator('.tag[data-tone="none"]'))).toBeMessage("unchecked promise");
  expect(await awaitText(tile.locator(".promise-words"))).toBeMessage("uncompared replicas");
});
