/** Pages of other origins in a real browser, against a real cluster that was started with `--allow-origin`. */

import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import type { Browser, Page } from "playwright-core";
import { afterAll, expect, it, type TestContext } from "vitest";
import { LocalCluster } from "../../chaos/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { requires } from "../support/capability.ts";
import { launch } from "../support/chromium.ts";
import { until } from "../support/until.ts";

const LONG = { timeout: 180_000 };

/** What the tests share. */
interface Scene {
  readonly cluster: LocalCluster;
  readonly browser: Browser;
  /** Pages of a site that the cluster was told of, and of one that it was not. */
  readonly friend: string;
  readonly stranger: string;
  /** Where a node listens that does not lead. */
  readonly follower: string;
}

const sites: Server[] = [];
let scene: Promise<Scene> | undefined;

function setUp(context: TestContext): Promise<Scene> {
  requires(context, "chromium");
  scene ??= begin();
  return scene;
}

async function begin(): Promise<Scene> {
  const [friend, stranger] = await Promise.all([serveSite(), serveSite()]);
  const cluster = await LocalCluster.start({}, "--allow-origin", friend);
  const browser = await launch();
  const leader = await cluster.leader();
  const follower = cluster.urls.find((_, at) => `n${at + 1}` !== leader) ?? "";
  return { cluster, browser, friend, stranger, follower };
}

async function serveSite(): Promise<string> {
  const site = createServer((_asked, answer) => {
    answer.writeHead(200, { "Content-Type": "text/html" });
    answer.end("<!doctype html><title>A shop</title>");
  });
  sites.push(site);
  await new Promise<void>((resolve) => site.listen(0, "127.0.0.1", resolve));
  return `http://127.0.0.1:${(site.address() as AddressInfo).port}`;
}

afterAll(async () => {
  const { browser, cluster } = (await scene) ?? {};
  await browser?.close();
  await cluster?.stop();
  for (const site of sites) site.close();
}, 60_000);

interface Asked {
  readonly method: string;
  readonly path: string;
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** The status that the page sees, or "unseen" where the browser keeps the answer from it. */
function ask(page: Page, base: string, { path, ...init }: Asked): Promise<number | "unseen"> {
  return page.evaluate(
    ([url, how]) =>
      fetch(url, how).then(
        ({ status }) => status,
        () => "unseen" as const,
      ),
    [base + path, init] as const,
  );
}

const JSON_TYPE = { "Content-Type": "application/json" };
const KEYED = { ...JSON_TYPE, "Idempotency-Key": "from-a-page" };

it("lets a page of an allowed origin write at a node that does not lead", LONG, async (context) => {
  const { browser, cluster, friend, follower } = await setUp(context);
  const page = await browser.newPage();
  await page.goto(friend);
  const one = "/v1/counters/page";
  const operator = { ...JSON_TYPE, Authorization: `Bearer ${operatorToken(cluster.plan().secret)}` };
  for (const [asked, status] of [
    [{ method: "POST", path: `${one}/increment` }, 200],
    [{ method: "POST", path: `${one}/increment`, body: '{"by":2}', headers: KEYED }, 200],
    [{ method: "POST", path: `${one}/increment`, body: '{"by":2}', headers: KEYED }, 200],
    [{ method: "POST", path: `${one}/allocate`, body: '{"count":4}', headers: JSON_TYPE }, 200],
    [{ method: "POST", path: "/v1/batch", body: '{"operations":[{"key":"page"}]}', headers: JSON_TYPE }, 200],
    [{ method: "POST", path: "/increment", body: '{"key":"page","value":1}' }, 200],
    [{ method: "PUT", path: "/v1/counters/other", body: '{"value":2}', headers: JSON_TYPE }, 200],
    [{ method: "DELETE", path: "/v1/counters/other" }, 200],
    [{ method: "POST", path: "/v1/sessions" }, 201],
    [{ method: "GET", path: "/v1/cluster/members?from=leader" }, 200],
    [{ method: "DELETE", path: "/v1/cluster/members/n1?dryRun=true" }, 401],
    [{ method: "DELETE", path: "/v1/cluster/members/n1?dryRun=true", headers: operator }, 200],
    [{ method: "POST", path: "/v1/cluster/transfer", body: '{"to":"n9"}', headers: operator }, 404],
  ] as const) {
    expect([asked.path, await ask(page, follower, asked)]).toEqual([asked.path, status]);
  }
  expect(await cluster.value("page")).toBe(9);
  await page.close();
});

it(
  "counts sendBeacon increments with a text body at any node, even while the page unloads",
  LONG,
  async (context) => {
    const { browser, cluster, friend, follower } = await setUp(context);
    const page = await browser.newPage();
    await page.goto(friend);
    for (const [at, url] of [follower, ...cluster.urls].entries()) {
      await page.evaluate(
        ([base, n]) => {
          const send = (key: string, data?: string | Blob): boolean =>
            navigator.sendBeacon(`${base}/v1/counters/${key}/increment`, data);
          send("beacon");
          send("beacon", `{"by":10,"once":"text ${n}"}`);
          // The browser asks first whether it may send credentials with this one.
          send("beacon-json", new Blob(['{"by":100}'], { type: "application/json" }));
          addEventListener("pagehide", () => send("beacon-last", '{"by":3}'));
        },
        [url, at] as const,
      );
    }
    await page.goto("about:blank");
    await until(async () => (await cluster.value("beacon-last")) === 12, "the last beacons are counted");
    await until(async () => (await cluster.value("beacon")) === 44, "the beacons are counted");
    expect(await cluster.value("beacon-json")).toBe(0);
    await page.close();
  },
);

/** How many increments a node has refused. */
async function refusedIncrements(url: string): Promise<number> {
  const text = await (await fetch(`${url}/metrics`)).text();
  const line = text
    .split("\n")
    .find((one) => /_http_request_duration_seconds_count\{.*increment.*status="4xx"/.test(one));
  return Number(line?.split(" ").at(-1) ?? 0);
}

it(
  "refuses increments from a page of an origin that is not allowed, and hides the responses from it",
  LONG,
  async (context) => {
    const { browser, cluster, stranger } = await setUp(context);
    const page = await browser.newPage();
    await page.goto(stranger);
    for (const url of cluster.urls) {
      const path = "/v1/counters/stranger/increment";
      const before = await refusedIncrements(url);
      expect(await ask(page, url, { method: "POST", path })).toBe("unseen");
      expect(await ask(page, url, { method: "POST", path, body: "{}", headers: JSON_TYPE })).toBe("unseen");
      await page.evaluate((target) => navigator.sendBeacon(target, '{"by":5}'), url + path);
      // The browser asked before it sent the second, and was refused then.
      await until(async () => (await refusedIncrements(url)) === before + 2, "the other two have arrived");
    }
    expect(await cluster.value("stranger")).toBe(0);
    await page.close();
  },
);
