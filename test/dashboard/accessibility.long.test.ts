/** Accessibility checks with axe-core: in both themes, in a narrow window, and on healthy and faulty clusters. */

import { afterAll, afterEach, describe, expect, it } from "vitest";
import { violations } from "./axe.ts";
import { type PageOptions, verdict } from "./browser.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const VIEWS: readonly { readonly name: string; readonly options: PageOptions }[] = [
  { name: "light", options: {} },
  { name: "dark", options: { scheme: "dark" } },
  { name: "a window of 320 px", options: { width: 320, height: 640 } },
  {
    name: "a dark window of 320 px without motion",
    options: { width: 320, height: 640, scheme: "dark", reducedMotion: true },
  },
];

/** Pages of the manual with an index, an image, wide tables and code blocks. */
const MANUAL = ["/docs", "/docs/project/readme", "/docs/reference/metrics", "/docs/how-to/rate-limits"];

describe("the manual", { timeout: 180_000 }, () => {
  it.for(VIEWS)(
    "has no axe-core accessibility findings and fits the window (display: $name)",
    async ({ options }, context) => {
      const cluster = await stage.real(context);
      for (const path of MANUAL) {
        const { page } = await stage.open(new URL(path, cluster.home).href, options);
        expect([path, await violations(page)]).toEqual([path, []]);
        const overflow = await page.evaluate("document.documentElement.scrollWidth - window.innerWidth");
        expect([path, overflow]).toEqual([path, 0]);
      }
    },
  );

  it("shows its table of contents at /docs, and scrolls to the route that a link to the API reference names", async (context) => {
    const cluster = await stage.real(context);
    const { page: index } = await stage.open(new URL("/docs", cluster.home).href);
    expect(await index.locator("#how-to-guides").isVisible()).toBe(true);
    expect(await index.locator("#post-v1batch").isVisible()).toBe(false);
    const { page } = await stage.open(new URL("/docs/reference/api#post-v1batch", cluster.home).href);
    await expect
      .poll(async () => Math.abs((await page.locator("#post-v1batch").boundingBox())?.y ?? 1000))
      .toBeLessThan(50);
  });
});

describe("axe-core finds no accessibility violation on the dashboard", { timeout: 180_000 }, () => {
  it.for(VIEWS)("of a real cluster (display: $name)", async ({ options }, context) => {
    const cluster = await stage.real(context);
    const { page } = await stage.open(cluster.home, options);
    await verdict(page, /3 of 3 nodes/);
    await page.locator(".counter-one").click();
    await page.locator(".counter-result", { hasText: "+1" }).waitFor();
    await page.locator(".topology-details summary").click();
    await page.waitForTimeout(1_000);
    expect(await violations(page)).toEqual([]);
  });

  it.for(["light", "dark"] as const)(
    "in the %s theme, with nodes that are candidate, learner, diverged, down and silent, and a broken link",
    async (scheme, context) => {
      const cluster = await stage.recorded(context, 7);
      const { page } = await stage.open(cluster.url, { scheme });
      await verdict(page, /7 of 7/);
      cluster.set("n1", ({ status }) => ({
        status: { peers: status.peers.map((peer) => ({ ...peer, reachable: peer.id !== "n2" })) },
      }));
      cluster.set("n2", { status: { role: "candidate", term: 8 } });
      cluster.set("n3", {
        status: { role: "learner", last: 300, commit: 300, applied: 300 },
        picture: { tail: [] },
      });
      cluster.set("n4", { status: { alarm: "its digest differs" } });
      cluster.set("n5", { status: { role: "leader", term: 6 } });
      await cluster.down("n6");
      cluster.silence("n7");
      await page
        .locator('.topology-node[data-node="n7"]:is([data-look="silent"], [data-look="down"])')
        .waitFor();
      expect(await violations(page)).toEqual([]);
    },
  );

  it.for(["light", "dark"] as const)("in the %s theme, during and after sign-in", async (scheme, context) => {
    const cluster = await stage.recorded(context, 3);
    await cluster.require({ known: { read: ["stock:"] } });
    const { page } = await stage.open(cluster.url, { scheme });
    const field = page.getByLabel("Token", { exact: true });
    await field.fill("unknown");
    await field.press("Enter");
    await page.getByRole("alert").filter({ hasText: "does not know" }).waitFor();
    expect(await violations(page)).toEqual([]);
    await field.fill("known");
    await field.press("Enter");
    await verdict(page, /3 of 3 nodes/);
    expect(await violations(page)).toEqual([]);
  });

  it.for(["light", "dark"] as const)(
    "in the %s theme, without a majority, and in the dialog that confirms a wipe",
    async (scheme, context) => {
      const cluster = await stage.real(context);
      const { page } = await stage.open(cluster.home, { scheme });
      await verdict(page, /3 of 3 nodes/);
      const { nodes } = await cluster.control("GET", "/v1/local");
      await cluster.control("PUT", "/v1/local/links", { groups: nodes.map(({ id }) => [id]) });
      await verdict(page, /No majority/);
      expect(await violations(page)).toEqual([]);
      await page.locator("#chaos button", { hasText: "Wipe" }).first().click();
      await page.locator(".chaos-dialog[open]").waitFor();
      expect(await violations(page)).toEqual([]);
      await cluster.heal();
    },
  );
});
