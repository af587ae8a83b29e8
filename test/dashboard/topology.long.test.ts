/** The cluster diagram and the log view in a real browser: keyboard, descriptions, motion and window widths. */

import { afterAll, afterEach, describe, expect, it } from "vitest";
import { messagePattern, showsDots, verdict } from "./browser.ts";
import { FakeCluster } from "./fake-cluster.ts";
import { STARTING } from "./recorded.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

describe("the cluster diagram", { timeout: 180_000 }, () => {
  it("describes a node in text when it gets keyboard focus, and lists all descriptions below", async (context) => {
    const cluster = await stage.recorded(context, 3);
    cluster.set("n1", (picture) => ({
      status: { peers: picture.status.peers.map((peer) => ({ ...peer, reachable: peer.id !== "n3" })) },
    }));
    const { page } = await stage.open(cluster.url);
    const node = page.locator('.topology-node[data-node="n1"]');
    await node.focus();
    const words = messagePattern("figure that cannot send", "n2", "n3");
    await page.locator(".topology-told", { hasText: words }).waitFor();
    expect(await node.getAttribute("aria-label")).toBeMessage("figure that cannot send", "n2", "n3");
    await page.keyboard.press("Tab");
    await page.locator(".topology-told", { hasText: "n2 follows n1 in term 7." }).waitFor();
    await page.locator(".topology-details summary").click();
    expect(await page.locator(".topology-words li").allTextContents()).toHaveLength(3);
  });

  it("animates messages, and shows message rates instead under reduced motion", async (context) => {
    const cluster = await stage.recorded(context, 7);
    const { page } = await stage.open(cluster.url);
    await expect.poll(() => showsDots(page)).toBe(true);
    const still = await stage.open(cluster.url, { reducedMotion: true });
    await still.page
      .locator(".topology-label", { hasText: /[1-9]\d* msg\/s/ })
      .first()
      .waitFor();
    expect(await showsDots(still.page)).toBe(false);
  });

  it.for([1, 2, 3, 5, 7])(
    "fits %i nodes into a window of 320 px without scrolling sideways",
    async (count, context) => {
      const cluster = await stage.recorded(context, count);
      const { page } = await stage.open(cluster.url, { width: 320, height: 640 });
      await verdict(page, /1 leads term 7/);
      await page
        .locator(".log-lane")
        .nth(count - 1)
        .waitFor();
      const wide = await page.evaluate(() => document.documentElement.scrollWidth);
      expect(wide).toBeLessThanOrEqual(320);
      const cut = await page.evaluate(() =>
        [...document.querySelectorAll(".topology-node text")]
          .filter((text) => {
            const { left, right } = text.getBoundingClientRect();
            return text.textContent !== "" && (left < 0 || right > window.innerWidth);
          })
          .map((text) => text.textContent),
      );
      expect(cut).toEqual([]);
    },
  );

  it("keeps everything inside its card in a window of 320 px", async (context) => {
    const cluster = await stage.recorded(context, 3);
    const { page } = await stage.open(cluster.url, { width: 320, height: 640 });
    await verdict(page, /1 leads term 7/);
    const out = await page.evaluate(() =>
      [...document.querySelectorAll(".card")].flatMap((card) => {
        const inner =
          card.getBoundingClientRect().right - Number.parseFloat(getComputedStyle(card).paddingRight);
        return [...card.querySelectorAll("button, input, p, figure, li")]
          .filter((element) => element.closest(".scroll") === null && element.checkVisibility())
          .filter((element) => element.getBoundingClientRect().right > inner + 1 && !element.matches(".sr"))
          .map((element) => `${card.id}: ${element.outerHTML.slice(0, 80)}`);
      }),
    );
    expect(out).toEqual([]);
  });

  it("shows how many entries a node is behind if its log ends before the visible range", async (context) => {
    const cluster = await stage.recorded(context, 3);
    cluster.set("n3", {
      status: { last: 300, commit: 300, applied: 300, first: 1 },
      picture: { tail: [], stable: 300 },
    });
    const { page } = await stage.open(cluster.url);
    await page
      .locator('.log-lane[data-node="n3"] .log-away', { hasText: /ends at 300, 9\d\d entries behind/ })
      .waitFor();
  });

  it("shows a restarted node as starting in its log lane and in the table of nodes", async (context) => {
    const cluster = await stage.recorded(context, 3);
    cluster.set("n3", STARTING);
    const { page } = await stage.open(cluster.url);
    await page.locator('.log-lane[data-node="n3"] .log-marks', { hasText: /^starting$/ }).waitFor();
    expect(await page.locator(".log-away").count()).toBe(0);
    const cells = await page
      .locator("table.nodes tbody tr", { hasText: "n3" })
      .locator("td")
      .allTextContents();
    expect(cells.slice(0, 5)).toEqual(["starting", "–", "–", "–", "–"]);
  });
});

describe("the cluster view", { timeout: 180_000 }, () => {
  it("fits its tables into a window of 1280 px without clipping a column, with five nodes that have long names", async (context) => {
    await stage.begin(context);
    const cluster = await FakeCluster.start(5, "127.0.0.1", (number) => `raftally-production-${number}`);
    context.onTestFinished(() => cluster.close());
    const { page } = await stage.open(cluster.url);
    await page
      .locator(".nodes a", { hasText: /^ready$/ })
      .nth(4)
      .waitFor();
    const clipped = await page
      .locator("#nodes .scroll")
      .evaluateAll((boxes) => boxes.map((box) => box.scrollWidth - box.clientWidth));
    expect(clipped).toEqual([0, 0]);
  });

  it("still has the charts' earlier samples, and animates messages again, when the user returns from another view", async (context) => {
    const cluster = await stage.recorded(context, 3);
    const { page, complaints } = await stage.open(cluster.url);
    const lines = page.locator(".chart", { hasText: "Entries behind" }).locator(".chart-now > span");
    await lines.nth(2).waitFor();
    await page.getByRole("link", { name: "Counters", exact: true }).click();
    await page.locator("#charts").waitFor({ state: "detached" });
    // The last status of n3 is that of a starting node, whose lag is unknown.
    await new Promise<void>((resolve) =>
      cluster.set("n3", () => {
        resolve();
        return STARTING;
      }),
    );
    cluster.silence("n3");
    await page.locator("#foot", { hasText: "2 of 3" }).waitFor();
    await page.goBack();
    await page.locator("#charts canvas").nth(3).waitFor();
    // Only the samples from before the visit have a line for n3.
    expect(await lines.count()).toBe(3);
    await lines.filter({ hasText: "n3 –" }).waitFor();
    await expect.poll(() => showsDots(page)).toBe(true);
    expect(complaints).toEqual([]);
  });
});
