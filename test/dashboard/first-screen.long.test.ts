/** The cluster view on a laptop, and the views that are loaded after it. */

import type { Locator, Page } from "playwright-core";
import { afterAll, afterEach, expect, it } from "vitest";
import { violations } from "./axe.ts";
import { LAPTOP, verdict } from "./browser.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const LONG = { timeout: 180_000 };
const HEALTHY = /3 of 3 nodes, \w+ leads/;
const DEGRADED = /2 of 3 nodes, \w+ leads/;
const DEFERRED = "**/assets/deferred-*.js";

function press(within: Page | Locator, name: string): Promise<void> {
  return within.getByRole("button", { name, exact: true }).click();
}

async function expectOneScreen(page: Page): Promise<void> {
  const parts = page.locator("#verdict, #counter-card, #faults-card, #topology-card, #log-card, .log-lane");
  const boxes = await parts.evaluateAll((all) =>
    all.map((part) => {
      const { height, right, bottom } = part.getBoundingClientRect();
      return { height, right: right + scrollX, bottom: bottom + scrollY };
    }),
  );
  expect(boxes).toHaveLength(8);
  for (const { height, right, bottom } of boxes) {
    expect(height).toBeGreaterThan(40);
    expect(right).toBeLessThanOrEqual(LAPTOP.width);
    expect(bottom).toBeLessThanOrEqual(LAPTOP.height);
  }
}

it(
  "the cluster view fits on a laptop screen while the leader is killed, partitioned and healed",
  LONG,
  async (context) => {
    const cluster = await stage.real(context);
    const { page } = await stage.open(cluster.home, LAPTOP);
    await verdict(page, HEALTHY);
    await page.getByRole("switch", { name: "Hammer" }).click();
    await expectOneScreen(page);
    for (const fault of ["Kill the leader", "Cut off the leader"]) {
      await Promise.all([verdict(page, DEGRADED, 60_000), press(page, fault)]);
      await expectOneScreen(page);
      // A killed node may return by itself, which disables the button.
      await (fault.startsWith("Kill") ? cluster.heal() : press(page, "Heal everything"));
      await verdict(page, HEALTHY);
    }
    await page.locator(".counter-mine", { hasText: / 0\slost/ }).waitFor();
    await cluster.control("PUT", "/v1/local/links", { groups: [["n1"], ["n2"], ["n3"]] });
    await verdict(page, /No majority/);
    await page.keyboard.press("i");
    await page.locator(".counter-result", { hasText: /waiting/i }).waitFor();
    await page.getByRole("cell", { name: "no leader", exact: true }).nth(2).waitFor();
    await page.locator(".nodes a", { hasText: "no leader" }).nth(2).waitFor();
    await expectOneScreen(page);
    await cluster.heal();
  },
);

it("opens a node's fault injection dialog by mouse and by keyboard", LONG, async (context) => {
  const cluster = await stage.real(context);
  const { page } = await stage.open(cluster.home, { ...LAPTOP, reducedMotion: true });
  await verdict(page, HEALTHY);
  const node = page.locator('.topology-node[data-node="n3"]');
  const dialog = page.getByRole("dialog");
  await node.click();
  expect(await violations(page)).toEqual([]);
  await press(dialog, "Cut off n3");
  await page.locator('#chaos [data-node="n3"]', { hasText: "from n1, n2" }).waitFor();
  // The focus returns to the node, and a second Enter breaks nothing.
  await page.keyboard.press("Enter");
  expect(await dialog.locator(":focus").textContent()).toBe("Close");
  await press(dialog, "Pause n3");
  await page.locator('#chaos [data-node="n3"][data-state="paused"]').waitFor();
  await verdict(page, DEGRADED);
  await press(page, "Heal everything");
  await verdict(page, HEALTHY);
});

it("shows no fault controls without --chaos, and leaves no gap in the layout", LONG, async (context) => {
  const cluster = await stage.recorded(context, 3);
  const { page } = await stage.open(cluster.url, LAPTOP);
  await page.locator(".log-lane").nth(2).waitFor();
  expect(await page.locator("#faults-card, .topology-node[role=button]").count()).toBe(0);
  const besideGap = await page.locator(".card").evaluateAll((cards) => {
    const boxes = cards.map((card) => card.getBoundingClientRect());
    const edge = Math.max(...boxes.map(({ right }) => right));
    return boxes.flatMap(({ right, bottom }, index) => {
      const next = boxes[index + 1];
      const gap = right < edge - 1 ? (next?.left ?? edge) - right : (next?.top ?? bottom) - bottom;
      return Math.abs(gap) > 17 ? [cards[index]?.id] : [];
    });
  });
  expect(besideGap).toEqual([]);
});

it.for(["arrived", "failed"])(
  "opens the counters view after the page's node has gone down, when the lazily loaded script has %s",
  LONG,
  async (outcome, context) => {
    const cluster = await stage.recorded(context, 3);
    const { page } = await stage.open("about:blank");
    if (outcome === "failed") await page.route(DEFERRED, (route) => route.abort(), { times: 1 });
    const [request] = await Promise.all([page.waitForRequest(DEFERRED), page.goto(cluster.url)]);
    await (await request.response())?.finished();
    await page.locator("#foot", { hasText: "3 of 3" }).waitFor();
    await cluster.down("n1");
    await page.locator('#api[href^="http"]').waitFor();
    await page.getByRole("link", { name: "Counters", exact: true }).click();
    if (outcome === "failed") await page.getByRole("alert").getByRole("link").click();
    await page.getByRole("searchbox").waitFor();
    expect(page.url().startsWith(cluster.url)).toBe(outcome === "arrived");
  },
);
