/**
 * Measures the CPU time that the dashboard of an idle cluster uses in Chromium, for two checkouts in turn.
 *
 *     node bench/idle-page.ts --baseline DIRECTORY
 *
 * The baseline is another checkout with its packages installed. It always shows the cluster view. This checkout shows
 * each `--path`, by default only `/`.
 */

import { execFileSync } from "node:child_process";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { type Browser, type CDPSession, chromium } from "playwright-core";
import { LocalCluster } from "../chaos/index.ts";
import { spreadOf } from "./report/statistics.ts";

const { values: flags } = parseArgs({
  options: {
    baseline: { type: "string" },
    path: { type: "string", multiple: true, default: ["/"] },
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "20" },
    warmup: { type: "string", default: "10" },
    chromium: { type: "string", default: "/usr/bin/chromium" },
    "reduced-motion": { type: "boolean", default: false },
  },
});

/** CPU time in ms: of the page's main thread, of the renderer processes, and of all of Chromium's processes. */
const PARTS = ["main thread", "renderer", "browser"] as const;
type CpuTime = Readonly<Record<(typeof PARTS)[number], number>>;

async function readCpuTime(page: CDPSession, browser: CDPSession): Promise<CpuTime> {
  const { metrics } = await page.send("Performance.getMetrics");
  const { processInfo } = await browser.send("SystemInfo.getProcessInfo");
  const sum = (processes: typeof processInfo): number =>
    processes.reduce((ms, { cpuTime }) => ms + cpuTime * 1_000, 0);
  return {
    "main thread": (metrics.find(({ name }) => name === "ThreadTime")?.value ?? Number.NaN) * 1_000,
    renderer: sum(processInfo.filter(({ type }) => type === "renderer")),
    browser: sum(processInfo),
  };
}

function mapParts(value: (part: keyof CpuTime) => number): CpuTime {
  return Object.fromEntries(PARTS.map((part) => [part, value(part)])) as CpuTime;
}

/** @returns the CPU time per second. */
async function measurePage(browser: Browser, url: string): Promise<CpuTime> {
  const page = await browser.newPage({
    viewport: { width: 1280, height: 900 },
    reducedMotion: flags["reduced-motion"] ? "reduce" : "no-preference",
  });
  try {
    await page.goto(url);
    await page.locator(".card:visible").first().waitFor();
    // A page that receives no events would use almost no CPU time.
    const connected = page.locator("#foot", { hasText: "listening to 3 of 3 nodes" });
    await connected.waitFor();
    const sessions = [
      await page.context().newCDPSession(page),
      await browser.newBrowserCDPSession(),
    ] as const;
    await sessions[0].send("Performance.enable");
    await sleep(Number(flags.warmup) * 1_000);
    const before = await readCpuTime(...sessions);
    const startMs = performance.now();
    await sleep(Number(flags.seconds) * 1_000);
    const after = await readCpuTime(...sessions);
    const seconds = (performance.now() - startMs) / 1_000;
    await connected.waitFor();
    return mapParts((part) => (after[part] - before[part]) / seconds);
  } finally {
    await page.close();
  }
}

/** Starts a cluster from a checkout, fills the visible part of its log, and measures each path. */
async function measureCheckout(
  browser: Browser,
  root: string,
  paths: readonly string[],
): Promise<readonly CpuTime[]> {
  const cluster = await LocalCluster.start({ executable: join(root, "bin/raftally.js") }, "--chaos");
  try {
    const client = cluster.client();
    for (let index = 0; index < 50; index++) await client.increment(`key:${index}`);
    const results: CpuTime[] = [];
    for (const path of paths) results.push(await measurePage(browser, cluster.home + path));
    return results;
  } finally {
    await cluster.stop();
  }
}

function print(label: string, value: (part: keyof CpuTime) => string): void {
  process.stdout.write(`${label.padEnd(40)}${PARTS.map((part) => value(part).padStart(14)).join("")}\n`);
}

async function compare(baseline: string, current: string): Promise<void> {
  for (const cwd of [baseline, current])
    execFileSync("npm", ["run", "--silent", "build:dashboard"], { cwd, stdio: "inherit" });
  const browser = await chromium.launch({
    executablePath: flags.chromium,
    args: ["--no-sandbox", "--disable-dev-shm-usage", "--disable-gpu"],
  });
  const ratios = flags.path.map((): CpuTime[] => []);
  try {
    print("CPU time, ms per second", (part) => part);
    for (let round = 0; round < Number(flags.rounds); round++) {
      const [before] = await measureCheckout(browser, baseline, ["/"]);
      if (before === undefined) throw new Error("the baseline has no result");
      print("baseline /", (part) => before[part].toFixed(1));
      for (const [index, after] of (await measureCheckout(browser, current, flags.path)).entries()) {
        print(`current  ${flags.path[index]}`, (part) => after[part].toFixed(1));
        ratios[index]?.push(mapParts((part) => after[part] / before[part]));
      }
    }
  } finally {
    await browser.close();
  }
  for (const [index, rounds] of ratios.entries())
    print(
      `median ratio ${flags.path[index]}`,
      (part) => spreadOf(rounds.map((ratio) => ratio[part]))?.median.toFixed(2) ?? "–",
    );
}

if (flags.baseline === undefined) throw new Error("--baseline DIRECTORY is required");
await compare(resolve(flags.baseline), join(import.meta.dirname, ".."));
