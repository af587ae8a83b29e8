/** The replay of an election in a real browser, after faults of a real cluster. */

import type { Page } from "playwright-core";
import { afterAll, afterEach, describe, expect, it } from "vitest";
import type { LocalCluster } from "../../chaos/index.ts";
import { violations } from "./axe.ts";
import { verdict } from "./browser.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const POLL = { timeout: 30_000 };
const BALLOT = "preCampaign .*preVote .*campaign .*vote .*win follow commit .*click$";

async function awaitHealthy(page: Page): Promise<void> {
  await verdict(page, /3 of 3 nodes, \w+ leads term/);
  await page.locator('.topology-node[data-look="follower"]').nth(1).waitFor();
}

/** On a busy machine, an election can precede the cut, which then isolates a follower. */
async function isolateLeader(cluster: LocalCluster, page: Page): Promise<void> {
  const nodes = ["n1", "n2", "n3"];
  for (;;) {
    const old = await cluster.leader();
    const readStatus = async () => (await fetch(`${cluster.urls[nodes.indexOf(old)]}/v1/cluster`)).json();
    const { role, term } = await readStatus();
    await cluster.control("PUT", "/v1/local/links", { groups: [[old], nodes.filter((id) => id !== old)] });
    if (role === "leader" && (await readStatus()).term === term) return;
    await cluster.heal();
    await awaitHealthy(page);
  }
}

/** Steps through the replay with the keyboard. @returns the kinds of its steps, and its last sentence. */
async function readReplay(page: Page): Promise<{ kinds: string; end: string | null }> {
  await page.getByRole("button", { name: "Replay the election" }).click();
  await page.keyboard.press("ArrowLeft");
  const kinds: (string | null)[] = [];
  while (kinds.at(-1) !== "click") {
    kinds.push(await page.locator(".replay").getAttribute("data-step"));
    await page.keyboard.press("ArrowRight");
  }
  const end = await page.locator("#replay-text[aria-live]").textContent();
  await page.keyboard.press("Escape");
  return { kinds: kinds.join(" "), end };
}

async function readLogs(page: Page): Promise<{ isDimmed: boolean; hasNote: boolean }> {
  const isDimmed = await page
    .locator(".log-lane .log-strip")
    .evaluateAll((strips) => strips.every((strip) => Number(getComputedStyle(strip).opacity) < 0.5));
  return { isDimmed, hasNote: await page.locator(".log-live").isVisible() };
}

describe("the election replay", { timeout: 180_000 }, () => {
  it("steps through the election after a leader kill, and ends with the result of the increment in flight", async (context) => {
    const cluster = await stage.real(context);
    const { page, complaints } = await stage.open(cluster.home, { width: 1366, height: 768 });
    await awaitHealthy(page);
    const card = page.locator("#topology-card");
    const height = (await page.locator(".replay-stack").boundingBox())?.height;
    const old = await cluster.leader();
    await page.keyboard.press("h");
    await page.locator(".counter-mine", { hasText: /^\d+ counted/ }).waitFor();
    await cluster.control("POST", `/v1/local/nodes/${old}/kill`);
    await verdict(page, new RegExp(`, (?!${old})\\w+ leads term`));
    await page.keyboard.press("h");
    await expect
      .poll(() => readReplay(page), POLL)
      .toEqual({
        kinds: expect.stringMatching(`^lead down .*${BALLOT}`),
        end: expect.stringMatching(/counted.* returned \d/),
      });

    await cluster.heal();
    await expect
      .poll(async () => (await readReplay(page)).kinds, POLL)
      .toMatch(/commit return follow click$/);
    expect(await readLogs(page)).toEqual({ isDimmed: false, hasNote: false });

    // Leaving the replay has returned the focus to its button.
    await page.keyboard.press("Enter");
    await page.locator(`.replay [data-node="${old}"][data-look="down"]`).waitFor();
    await page.locator(".replay-message").first().waitFor();
    await card.getByRole("button", { name: "Pause" }).click();
    const text = page.locator("#replay-text");
    const paused = await text.textContent();
    await card.getByRole("button", { name: "Step" }).click();
    expect(await text.textContent()).not.toBe(paused);
    await card.getByRole("button", { name: "Back", exact: true }).click();
    expect(await text.textContent()).toBe(paused);
    expect((await page.locator(".replay-stack").boundingBox())?.height).toBe(height);
    expect(await readLogs(page)).toEqual({ isDimmed: true, hasNote: true });
    expect(await violations(page)).toEqual([]);
    await card.getByRole("button", { name: "Return to live" }).click();
    await page.locator(".topology-legend").waitFor();
    expect(complaints.filter((complaint) => /^(exception|policy)/.test(complaint))).toEqual([]);
  });

  it.for(["isolated", "silent"])(
    "after a failover shows that the old leader was %s, fits a phone's screen, and does not autoplay under reduced motion",
    async (fault, context) => {
      const cluster = await stage.real(context);
      await cluster.heal();
      const { page } = await stage.open(cluster.home, { width: 375, height: 700, reducedMotion: true });
      await awaitHealthy(page);
      if (fault === "isolated") await isolateLeader(cluster, page);
      else await cluster.control("POST", `/v1/local/nodes/${await cluster.leader()}/pause`);
      await expect
        .poll(async () => (await readReplay(page)).kinds, POLL)
        .toMatch(new RegExp(`^lead ${fault} .*${BALLOT}`));
      const card = page.locator("#topology-card");
      const height = (await card.boundingBox())?.height;
      await page.locator(".replay-button").evaluate((button) => button.scrollIntoView({ block: "end" }));
      await page.keyboard.press("Enter");
      const box = await page.locator(".replay").boundingBox();
      expect(box?.y).toBeGreaterThanOrEqual(0);
      expect((box?.y ?? 0) + (box?.height ?? 0)).toBeLessThanOrEqual(700);
      expect(await card.getByRole("button", { name: "Play", exact: true }).count()).toBe(1);
      expect((await card.boundingBox())?.height).toBe(height);
      await cluster.heal();
    },
  );
});
