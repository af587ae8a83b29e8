/** The numbers that a reader compares with the demo counter, in a real browser. */

import type { Page, Route } from "playwright-core";
import { afterAll, afterEach, expect, it } from "vitest";
import { DEMO_KEY } from "../../src/dashboard/live/demo.ts";
import { startHiddenNodes } from "../support/one-address.ts";
import { LAPTOP, verdict } from "./browser.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const LONG = { timeout: 180_000 };
const HEALTHY = /3 of 3 nodes, \w+ leads/;
const INCREMENTS = "**/increment";

/** Waits until the card "No count is lost" has the tone, and returns its numbers except for durations. */
async function readLossCard(page: Page, tone: "good" | "bad"): Promise<number[]> {
  const text = await page
    .locator(`.promise[data-tone="${tone}"]`, { hasText: "No count is lost" })
    .innerText();
  return (text.match(/\b\d+\b(?! s\b)/g) ?? []).map(Number);
}

function awaitValue(page: Page, value: number): Promise<void> {
  return page
    .locator(".counter-value .sr")
    .getByText(String(value), { exact: true })
    .waitFor({ state: "attached" });
}

async function awaitTotals(page: Page, pattern: RegExp): Promise<{ counted: number }> {
  const text = await page.locator(".counter-mine", { hasText: pattern }).innerText();
  return { counted: Number.parseInt(text.replaceAll(",", ""), 10) };
}

/**
 * Records each different layout of the buttons, with the card's text at that time. Positions are relative to the
 * counter's card, because the verdict above it grows with its notes.
 */
async function recordLayouts(page: Page): Promise<() => Promise<string[][]>> {
  const layouts = await page.locator("#counter-card").evaluateHandle((card) => {
    const seen = new Map<string, string>();
    const measure = (): void => {
      const tops = [...document.querySelectorAll(":is(#counter-card, #faults-card) button")].map((button) =>
        Math.round(button.getBoundingClientRect().top - card.getBoundingClientRect().top),
      );
      seen.set(tops.join(), card.textContent);
    };
    measure();
    new MutationObserver(measure).observe(card, { subtree: true, childList: true, characterData: true });
    return seen;
  });
  return () => layouts.evaluate((seen) => [...seen]);
}

it.for([LAPTOP, { width: 390, height: 844 }, { width: 320, height: 640 }])(
  "the demo's numbers add up and its buttons stay in place through a leader kill, at a width of $width px",
  LONG,
  async (size, context) => {
    const cluster = await stage.real(context);
    await cluster.heal();
    const before = await cluster.value(DEMO_KEY);
    const { page } = await stage.open(cluster.home, size);
    await verdict(page, HEALTHY);
    await awaitValue(page, before);
    const hammer = page.getByRole("switch", { name: "Hammer" });
    await hammer.waitFor();
    const layouts = await recordLayouts(page);

    // The first three clicks count, but their responses are held back, and then lost with the leader.
    const held: Route[] = [];
    let isHolding = true;
    await page.route(INCREMENTS, async (route) => {
      if (!isHolding) return route.continue();
      held.push(route);
      // A retry may go to the killed leader.
      await route.fetch().catch(() => undefined);
    });
    await hammer.press("Enter");
    await awaitValue(page, before + 3);
    await awaitTotals(page, /^0 counted.* 3\sunder\sway/);
    await Promise.all([
      verdict(page, /2 of 3 nodes, \w+ leads/, 60_000),
      page.getByRole("button", { name: "Kill the leader" }).press("Enter"),
    ]);
    isHolding = false;
    await Promise.all(held.map((route) => route.abort()));
    await awaitTotals(page, /^[\d,]{2,} counted.* 3\sunder\sway.*retried/);
    await hammer.press("Enter");

    const { counted } = await awaitTotals(page, / 0\sunder\sway.* 0\slost/);
    await awaitValue(page, before + counted);
    expect(await cluster.value(DEMO_KEY)).toBe(before + counted);
    expect(await readLossCard(page, "good")).toEqual([0]);
    expect(await page.getByText(/recogni[sz]ed/).count()).toBe(1);
    expect(await layouts()).toEqual([expect.anything()]);

    await cluster.heal();
    await verdict(page, HEALTHY);
    const { page: newTab } = await stage.open(cluster.home, size);
    await awaitValue(newTab, before + counted);
    expect(await readLossCard(newTab, "good")).toEqual([0]);
    await newTab.getByRole("button", { name: "Shortcuts" }).click();
    await newTab.getByRole("dialog").waitFor();
  },
);

it(
  "turns the card red, with the number lost, if the leader lacks changes that it acknowledged",
  LONG,
  async (context) => {
    const cluster = await stage.recorded(context, 3);
    const { page } = await stage.open(cluster.url);
    expect(await readLossCard(page, "good")).toEqual([0]);
    // The recorded leader started at revision 340, and has acknowledged 900 changes.
    cluster.set("n1", { status: { revision: 340 + 900 - 7 } });
    expect(new Set(await readLossCard(page, "bad"))).toEqual(new Set([7]));
  },
);

it(
  "says that the recognised retries are those of all clients, and include the demo's own repeats",
  LONG,
  async (context) => {
    const cluster = await stage.recorded(context, 1);
    cluster.set("n1", ({ tally }) => ({ picture: { tally: { ...tally, replays: 21, unknown: 0 } } }));
    const { page } = await stage.open(cluster.url);
    // A control server makes the cluster a demo.
    const json = { local: { url: cluster.url, token: "control" } };
    await page.route("**/v1/control", (route) => route.fulfill({ json }));
    await page.reload();
    await page.locator(".demo").waitFor();
    const lines = page.locator(".promise", { hasText: "counts once" }).locator("p");
    await lines.getByText("21", { exact: true }).waitFor();
    expect((await lines.allTextContents()).join("\n")).toBeMessage("recognised retries", 21);
  },
);

it("does not mention the demo's repeats on a production node", LONG, async (context) => {
  await stage.begin(context);
  const [node] = await startHiddenNodes({ size: 1, advertised: "own", writes: "forward" });
  const { page } = await stage.open(node?.url ?? "");
  const tile = page.locator('.promise[data-tone="good"]', { hasText: "counts once" });
  expect(await tile.innerText()).not.toContain("demo");
});
