/**
 * Takes the pictures in docs/images from a real cluster: `npm run screenshots`. Needs Chromium and takes two minutes.
 * The arguments `light`, `killed`, `others`, `chart`, `subject` and `no-quorum` select some of them, because on a busy machine not all
 * succeed at once.
 *
 * Tests never write these files, so they change only on purpose.
 */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import type { Browser, Page } from "playwright-core";
import type { LocalCluster } from "../../chaos/index.ts";
import { Prng } from "../../src/base/index.ts";
import { startTestNode } from "../../src/testing/index.ts";
import { buildPage } from "../support/bundle.ts";
import { launch } from "../support/chromium.ts";
import { CUSTOMER_NOW, createCustomer } from "../support/customer.ts";
import { open, type PageOptions, verdict } from "./browser.ts";
import { Film } from "./film.ts";
import { npmStart } from "./stage.ts";

const IMAGES = fileURLToPath(new URL("../../docs/images", import.meta.url));
const WELL = /3 of 3 nodes, \w+ leads term \d+, can lose 1 more/;
/** The duration of the load before the first picture, ms. The charts need some data. */
const LOAD_MS = 45_000;
const NODE_STATES_HEIGHT = 1_120;
const KILLS_MAX = 8;

const PANELS = ["counter", "topology", "chaos", "promises", "log", "charts", "nodes", "events"];

const cluster = await npmStart();
const browser = await launch();
try {
  mkdirSync(IMAGES, { recursive: true });
  await buildPage();
  await fill(cluster);
  const { page } = await open(browser, cluster.home, { width: 1_280, height: NODE_STATES_HEIGHT });
  await verdict(page, WELL);
  const [only] = process.argv.slice(2);
  const wants = (part: string): boolean => only === undefined || only === part;
  await load(page, wants("light") ? LOAD_MS : 5_000);
  if (wants("light")) {
    await takeWhole(page, "dashboard-light");
    for (const panel of PANELS) await takePanel(page, panel);
  }
  if (wants("killed")) await killTheLeader(page);
  if (wants("others")) await takeOthers(browser);
  if (wants("chart")) await takeChart(browser);
  if (wants("subject")) await takeSubject(browser);
  if (wants("no-quorum")) await loseTheMajority(page);
} finally {
  await browser.close();
  await cluster.stop();
}

/** Creates counters of several kinds, so that the list of counters is not empty. */
async function fill({ home }: LocalCluster): Promise<void> {
  const keys = [
    "items:acme",
    "items:globex",
    "items:initech",
    "visits:2026-11-20",
    "visits:2026-11-21",
    "orders",
  ];
  const operations = keys.map((key, at) => ({ key, by: 7 ** (at + 1) }));
  await fetch(`${home}/v1/batch`, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ operations }),
  });
}

async function load(page: Page, ms: number): Promise<void> {
  await page.getByRole("switch", { name: /hammer/i }).click();
  await sleep(ms);
  await page.getByRole("switch", { name: /hammer/i }).click();
  for (let click = 0; click < 3; click++) {
    await page.locator(".counter-one").click();
    await sleep(700);
  }
}

async function take(page: Page, name: string): Promise<void> {
  await page.screenshot({ path: join(IMAGES, `${name}.png`) });
}

/**
 * Takes the whole page. The window has the height of the page, because some panels draw only while they are visible.
 */
async function takeWhole(page: Page, name: string): Promise<void> {
  const size = page.viewportSize();
  const height = await page.evaluate(() => document.documentElement.scrollHeight);
  await page.setViewportSize({ width: size?.width ?? 1_280, height });
  await sleep(1_500);
  // These pictures should show neither a slow disk nor an election.
  await page.locator('.verdict[data-kind="healthy"]').waitFor();
  await take(page, name);
  if (size !== null) await page.setViewportSize(size);
}

async function takePanel(page: Page, panel: string): Promise<void> {
  const card = page.locator(`#${panel}-card`);
  await card.scrollIntoViewIfNeeded();
  await sleep(1_500);
  await card.screenshot({ path: join(IMAGES, `panel-${panel}.png`) });
}

/**
 * Takes pictures before, during and after an election, while clicks are counted. If the election ends too quickly,
 * tries again.
 */
async function killTheLeader(page: Page): Promise<void> {
  await page.evaluate(() => window.scrollTo(0, 0));
  for (let attempt = 0; attempt < KILLS_MAX; attempt++) {
    await page.getByRole("switch", { name: /hammer/i }).click();
    await sleep(4_000);
    await take(page, "leader-killed-1-before");
    const film = await Film.start(page);
    await page.locator("#chaos button", { hasText: "Kill the leader" }).click();
    await verdict(page, /2 of 3 nodes, \w+ leads term/);
    const frame = await film.stop();
    await sleep(2_000);
    await page.getByRole("switch", { name: /hammer/i }).click();
    await take(page, "leader-killed-3-after");
    await cluster.heal();
    await verdict(page, WELL);
    if (frame === undefined) continue;
    writeFileSync(join(IMAGES, "leader-killed-2-during.png"), frame);
    return;
  }
  throw new Error("no picture shows the moment without a leader");
}

async function takeOthers(chromium: Browser): Promise<void> {
  const others: readonly { readonly name: string; readonly options: PageOptions }[] = [
    { name: "dashboard-dark", options: { scheme: "dark", width: 1_280, height: NODE_STATES_HEIGHT } },
    { name: "dashboard-narrow", options: { width: 320, height: 700 } },
  ];
  for (const { name, options } of others) {
    const { page, context } = await open(chromium, cluster.home, options);
    await verdict(page, WELL);
    await load(page, 8_000);
    await takeWhole(page, name);
    await context.close();
  }
}

/** Counts 30 days of invented sign-ups, which grow slowly and dip at weekends, and takes the picture of their chart. */
async function takeChart(chromium: Browser): Promise<void> {
  const random = new Prng(7);
  const operations = Array.from({ length: 30 }, (_, day) => {
    const at = new Date(Date.now() - (29 - day) * 86_400_000);
    const weekday = at.getUTCDay() % 6 === 0 ? 0.55 : 1;
    const by = Math.round((820 + 14 * day) * weekday * (0.9 + 0.2 * random.real()));
    return { key: "signups", per: "day", at, by } as const;
  });
  const { results } = await cluster.client().batch(operations);
  const url = `${cluster.home}/counters?key=${results.at(-1)?.key}`;
  const { page, context } = await open(chromium, url, { width: 1_000, height: 900 });
  await page.locator(".bars").waitFor();
  await page.getByText("live", { exact: true }).waitFor();
  const box = await page.locator("#one-history-card").boundingBox();
  const clip = { x: 0, y: 0, width: 1_000, height: (box?.y ?? 0) + (box?.height ?? 0) + 12 };
  await page.screenshot({ path: join(IMAGES, "counter-chart.png"), clip });
  await context.close();
}

async function takeSubject(chromium: Browser): Promise<void> {
  const node = await startTestNode({ now: CUSTOMER_NOW });
  try {
    await createCustomer(node);
    const { page, context } = await open(chromium, `${node.url}/subjects?name=acme`, { width: 1_100 });
    await page.locator(".subject-label").first().waitFor();
    await page.locator("main").screenshot({ path: join(IMAGES, "subject.png") });
    await context.close();
  } finally {
    await node.stop();
  }
}

async function loseTheMajority(page: Page): Promise<void> {
  const leader = await cluster.leader();
  const { nodes } = await cluster.control("GET", "/v1/local");
  for (const { id } of nodes.filter((node) => node.id !== leader)) {
    await cluster.control("POST", `/v1/local/nodes/${id}/kill`);
  }
  await verdict(page, /No majority/);
  await sleep(2_000);
  await take(page, "no-quorum");
}
