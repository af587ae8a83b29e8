/** The page in a real browser that reaches real nodes through only one address. */

import type { Page } from "playwright-core";
import { afterAll, afterEach, expect, it } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";
import { DEMO_KEY } from "../../src/dashboard/live/demo.ts";
import { raftally } from "../cli/terminal.ts";
import { SECRET, startBalancer, startHiddenNodes } from "../support/one-address.ts";
import { messagePattern, verdict } from "./browser.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const LONG = { timeout: 300_000 };

async function count(page: Page, expected: number): Promise<void> {
  await page.locator(".counter-one").click();
  await page.locator(".counter-result", { hasText: `→ ${expected}` }).waitFor();
}

async function showsAll(page: Page, size: number): Promise<void> {
  await page.locator("#foot", { hasText: `listening to ${size} of ${size} nodes` }).waitFor();
  await verdict(page, new RegExp(`${size} of ${size} nodes, [\\w-]+ leads`));
}

it(
  "shows five nodes in two tabs behind a load balancer, and keeps working when the node that serves the page goes down",
  LONG,
  async (context) => {
    await stage.begin(context);
    const nodes = await startHiddenNodes({ size: 5, advertised: "closed", writes: "redirect" });
    const balancer = await startBalancer(nodes.map(({ url }) => url));
    // The tabs share the browser's six connections. The tall window shows every panel, so that all of them are active.
    const { page, context: browser } = await stage.open(balancer.url, { height: 2_600, reducedMotion: true });
    const second = await browser.newPage();
    await second.goto(balancer.url);
    for (const tab of [page, second]) await showsAll(tab, 5);
    expect(await page.locator(".topology-name").allTextContents()).toEqual([
      "…-0",
      "…-1",
      "…-2",
      "…-3",
      "…-4",
    ]);
    await count(page, 1);
    for (const tab of [page, second]) {
      await tab.getByRole("link", { name: "Counters", exact: true }).click();
      await tab.locator("#list-card tr", { hasText: "raftally:" }).waitFor();
    }
    for (const tab of [page, second]) await tab.goBack();
    await count(second, 2);
    expect(await second.locator(".counter-result").textContent()).not.toMatch(/ by |raftally-/);
    await second.close();

    const footer = await page.locator("#foot").textContent();
    const home = nodes.find(({ id }) => footer?.includes(`Page from ${id}`));
    balancer.route(nodes.filter((node) => node !== home).map(({ url }) => url));
    home?.process.child.kill("SIGKILL");
    await verdict(
      page,
      messagePattern(
        "node beyond the relay",
        `4 of 5 nodes, .*${home?.id} does not answer.*`,
        "raftally-\\d",
      ),
    );
    await count(page, 3);
  },
);

it(
  "relays other members' status only to a client with a token, and their digests only with permission",
  LONG,
  async (context) => {
    await stage.begin(context);
    const nodes = await startHiddenNodes({ size: 3, advertised: "closed", writes: "forward" });
    const { url } = await startBalancer(nodes.slice(0, 1).map((node) => node.url));
    const operate = (line: string) =>
      raftally([...line.split(" "), "--url", url], { RAFTALLY_SECRET: SECRET });
    const { token } = JSON.parse(
      (await operate(`token create page --may read,count --prefix ${DEMO_KEY} --json`)).out,
    );
    await operate("access require");
    const { page } = await stage.open(url);
    await page.getByLabel("Token", { exact: true }).fill(token);
    await page.keyboard.press("Enter");
    await showsAll(page, 3);
    await count(page, 1);

    expect((await fetch(`${url}/v1/cluster/events?node=*`)).status).toBe(401);
    const relayed = new Set<string>();
    for await (const event of new RaftallyClient({ urls: [url], token }).clusterEvents({
      node: "*",
      pictures: 50,
    })) {
      if (event.kind !== "picture") continue;
      const { status, via } = event.picture;
      expect([status.digest, via]).toEqual([
        undefined,
        status.id === "raftally-0" ? undefined : "raftally-0",
      ]);
      if (relayed.add(status.id).size === 3) break;
    }
  },
);

it(
  "warns that it sees only a partitioned node, and recovers when the load balancer routes to the majority",
  LONG,
  async (context) => {
    const cluster = await stage.real(context);
    // The nodes refuse cross-origin requests from the balancer's origin, so the page cannot use their own URLs.
    const balancer = await startBalancer(cluster.urls.slice(0, 1));
    const { page } = await stage.open(balancer.url);
    await showsAll(page, 3);
    await cluster.control("PUT", "/v1/local/links", { groups: [["n1"], ["n2", "n3"]] });
    expect(await verdict(page, messagePattern("majority beyond the relay", "n1", "n1"))).toContain(
      "No majority at n1",
    );

    balancer.route(cluster.urls.slice(1));
    await verdict(page, /2 of 3 nodes, n[23] leads.*n1 does not answer/);
    // The watch of the counter began at n1, which no longer sees increments.
    await cluster.clientOf("n2").increment(DEMO_KEY, { by: 41n });
    await page.locator(".counter-value", { hasText: "41" }).waitFor();
    await cluster.heal();
    await showsAll(page, 3);
  },
);
