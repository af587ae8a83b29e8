/** The LLM gateway bills calls on three real nodes whose leaders are killed. The test counts the tokens at the model. */

import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { type IncomingMessage, request } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { expect, it, onTestFinished, vi } from "vitest";
import { ProcessCluster, type Running, startProgram } from "../../../chaos/index.ts";
import { createGateway } from "../../../examples/llm-gateway/gateway.ts";
import { type InvoiceRun, writeInvoices } from "../../../examples/llm-gateway/invoices.ts";
import { type Chunk, type Completion, fakeModel } from "../../../examples/llm-gateway/model.ts";
import { setUp } from "../../../examples/llm-gateway/plans.ts";
import type { RaftallyClient } from "../../../src/client/index.ts";
import { LONG_TIMEOUTS } from "../../support/timeouts.ts";

const MAIN = join(import.meta.dirname, "../../../examples/llm-gateway/main.ts");
const POLICY = "llm-spend";
const CUSTOMERS = ["acme", "globex", "initech"];
/** Microdollars for a token of the large model. */
const INPUT_PRICE = 3;
const OUTPUT_PRICE = 15;
/** The few calls of a minute must cause overage. */
const INCLUDED = 200;
const MINUTE_MS = 60_000;
const LATE_MS = 8_000;
/** Some conditions need a period to end and to close. */
const POLLING = { timeout: 600_000, interval: 500 };
const PATIENT = { timeoutMs: 300_000 };

/** `pause` and `disconnect` stop the model after its first token. */
type Ending = "finish" | "fail" | "disconnect" | "pause";

interface Call {
  readonly customer: string;
  readonly ending: Ending;
  readonly labels: { readonly project: string; readonly key: string; readonly model: "large" };
  /** Microdollars for the words of the prompt, and for the tokens that the model has yielded. */
  cost: number;
  id: string;
  at: string;
  /** The start of the period that has recorded the call. */
  billedIn?: number;
  /** Ends a pause. */
  readonly resume: AbortController;
  ended?: Promise<unknown>;
}

interface Invoice {
  readonly number: number;
  readonly customer: string;
  readonly key: string;
  readonly start: string;
  readonly used: number;
  readonly overage: number;
  readonly models: Readonly<Record<string, number>>;
  readonly unexplained: number;
  readonly calls: readonly Pick<Call, "id" | "at" | "cost" | "labels">[];
}

const periodStart = ({ at }: Call): number => Math.floor(Date.parse(at) / MINUTE_MS) * MINUTE_MS;
const closingTime = (start: number): number => start + MINUTE_MS + LATE_MS;
const isLate = (call: Call): boolean => call.billedIn !== periodStart(call);
const sum = (items: readonly { readonly cost: number }[]): number =>
  items.reduce((total, { cost }) => total + cost, 0);

async function post(url: string, body: object): Promise<IncomingMessage> {
  // Unlike `fetch`, this request has no timeout that a paused stream could exceed.
  const sent = request(url, { method: "POST", agent: false }).end(JSON.stringify(body));
  return (await once(sent, "response"))[0];
}

/** A gateway and its callers. */
class Shop {
  readonly calls: Call[] = [];
  readonly directory: string;
  readonly client: RaftallyClient;
  url = "";
  lostResponses = 0;
  readonly errors: string[] = [];
  readonly #cluster: ProcessCluster;
  readonly #byPrompt = new Map<string, Call>();
  #deliveries = 0;

  constructor(cluster: ProcessCluster) {
    this.#cluster = cluster;
    this.client = cluster.client(0, PATIENT);
    this.directory = join(cluster.directory, "gateway");
  }

  async listen(): Promise<void> {
    const model = this.#model.bind(this);
    const onError = (error: unknown): void => void this.errors.push(String(error));
    const gateway = createGateway({ client: this.#lossyClient(), model, onError });
    onTestFinished(() => gateway.close().closeAllConnections());
    await once(gateway.listen(0, "127.0.0.1"), "listening");
    this.url = `http://127.0.0.1:${(gateway.address() as AddressInfo).port}`;
  }

  async *#model(completion: Completion, signal: AbortSignal): AsyncGenerator<Chunk> {
    const call = this.#byPrompt.get(completion.prompt) ?? expect.unreachable();
    const pause = { pause: call.resume.signal, disconnect: signal, finish: undefined, fail: undefined };
    for await (const chunk of fakeModel(completion, signal)) {
      call.cost += OUTPUT_PRICE;
      yield chunk;
      const until = pause[call.ending];
      if (until?.aborted === false) await once(until, "abort");
    }
  }

  /** Loses the response to every third settlement, after the cluster has recorded it. */
  #lossyClient(): RaftallyClient {
    const lossy: typeof fetch = async (input, init) => {
      const response = await fetch(input, init);
      if (!response.ok || !String(input).endsWith("/v1/usage") || this.#deliveries++ % 3 > 0) return response;
      await response.text();
      this.lostResponses++;
      return new Response("a proxy has failed", { status: 400 });
    };
    return this.#cluster.client(1, { ...PATIENT, fetch: lossy, shareRequests: false });
  }

  /** Resolves at the first token. */
  async start(customer: string, ending: Ending): Promise<Call> {
    const number = this.#byPrompt.size;
    const prompt = `call ${number} ${ending}`;
    const labels = { project: `p${number % 2}`, key: `k${number % 3}`, model: "large" } as const;
    const cost = 3 * INPUT_PRICE;
    const call: Call = { customer, ending, labels, cost, id: "", at: "", resume: new AbortController() };
    this.#byPrompt.set(prompt, call);
    const response = await post(this.url, { customer, ...labels, prompt, maxTokens: 4 + (number % 20) });
    if (response.statusCode === 503) {
      response.destroy();
      return await this.start(customer, ending);
    }
    expect(response.statusCode).toBe(200);
    // An open stream fails when the test ends.
    const lines = createInterface(response)
      .on("error", () => undefined)
      [Symbol.asyncIterator]();
    call.ended = new Promise((resolve) => response.once("close", resolve));
    Object.assign(call, JSON.parse((await lines.next()).value ?? ""));
    await lines.next();
    if (ending === "disconnect") response.destroy();
    this.calls.push(call);
    return call;
  }

  async finish(call: Call): Promise<void> {
    call.resume.abort();
    await call.ended;
  }

  async redeliver({ customer: subject, cost: by, id: event, at, labels }: Call): Promise<void> {
    const { status } = await this.client.usage.record({
      policy: POLICY,
      subject,
      by,
      event,
      at,
      labels,
      ifClosed: "current",
    });
    expect(status).toBe("duplicate");
  }

  read<T>(folder: string): T[] {
    return this.names(folder).map((name) =>
      JSON.parse(readFileSync(join(this.directory, folder, name), "utf8")),
    );
  }

  names(folder: string): string[] {
    return readdirSync(join(this.directory, folder)).filter((name) => name.endsWith(".json"));
  }

  async clusterTime(): Promise<number> {
    const { resetAt = "", resetAfterMs = 0 } = await this.client.policies.subject(POLICY, "nobody");
    return Date.parse(resetAt) - resetAfterMs;
  }

  /** Waits until each call is recorded: in its own period, or in a later one if its own has closed. */
  async settled(calls: readonly Call[]): Promise<void> {
    for (const call of calls) {
      call.billedIn = await vi.waitUntil(() => this.#findPeriod(call), POLLING);
      if (isLate(call))
        expect(await this.clusterTime()).toBeGreaterThanOrEqual(closingTime(periodStart(call)));
    }
  }

  async #findPeriod(call: Call): Promise<number | undefined> {
    const now = await this.clusterTime();
    for (let start = periodStart(call); start <= now; start += MINUTE_MS) {
      const name = new Date(start).toISOString().slice(0, 16).replace(":", "");
      const { state } = await this.client.events(`${POLICY}:${call.customer}:${name}`, { event: call.id });
      if (state === "recorded") return start;
    }
    return undefined;
  }

  /** Each customer makes a call with each ending. On a slow machine, this is repeated until none was too late. */
  async traffic(): Promise<void> {
    const endings = ["finish", "fail", "disconnect"] as const;
    const calls = await Promise.all(CUSTOMERS.flatMap((one) => endings.map((end) => this.start(one, end))));
    await this.settled(calls);
    if (calls.some(isLate)) await this.traffic();
  }

  /** Runs the job until the period from `start` is invoiced. The job crashes after each new number, before its invoice. */
  async invoice(start: number): Promise<InvoiceRun[]> {
    const crash = new Error("the job has crashed");
    const client = this.#cluster.client(2, PATIENT);
    vi.spyOn(client, "allocate").mockImplementation(async (...args) => {
      const allocation = await this.client.allocate(...args);
      if (allocation.duplicate !== true) throw crash;
      return allocation;
    });
    const job = { client, policy: POLICY, directory: join(this.directory, "invoices"), pageSize: 2 };
    const runs: InvoiceRun[] = [];
    await vi.waitUntil(async () => (await this.clusterTime()) > closingTime(start), POLLING);
    while (!runs.some(({ closedTo }) => Date.parse(closedTo) > closingTime(start))) {
      try {
        runs.push(await writeInvoices(job));
      } catch (error) {
        if (error !== crash) throw error;
      }
    }
    return runs;
  }

  program(...args: readonly string[]): Running {
    const env = { RAFTALLY_URL: this.#cluster.urls.join(",") };
    const running = startProgram([...args, "--data", this.directory], { executable: MAIN, env });
    onTestFinished(() => void running.child.kill("SIGKILL"));
    return running;
  }
}

/** Kills the leader while `work` runs, and restarts it afterwards. */
async function withLeaderKill<T>(cluster: ProcessCluster, work: () => Promise<T>): Promise<T> {
  const leader = await cluster.leader();
  const working = work();
  // The kill follows a commit, so that it meets requests on their way.
  const kill = cluster.client(0, PATIENT).increment("kills");
  const [result] = await Promise.all([working, kill.then(() => cluster.kill(leader))]);
  await cluster.startNode(leader);
  return result;
}

/** Streams end while the cluster has no majority. They are settled when it is back. */
async function surviveOutage(cluster: ProcessCluster, shop: Shop): Promise<void> {
  const calls = await Promise.all(CUSTOMERS.map((customer) => shop.start(customer, "pause")));
  const leader = await cluster.leader();
  await cluster.kill(leader, leader === "n1" ? "n2" : "n1");
  await Promise.all(calls.map((call) => shop.finish(call)));
  await cluster.startAll();
  await shop.settled(calls);
}

async function expectRightInvoices(shop: Shop, runs: readonly InvoiceRun[]): Promise<void> {
  const invoices = shop.read<Invoice>("invoices").sort((a, b) => a.number - b.number);
  const numbers = invoices.map((_, position) => position + 1);
  expect(invoices.map(({ number }) => number)).toEqual(numbers);
  expect(runs.flatMap((run) => run.numbers.map(Number)).sort((a, b) => a - b)).toEqual(numbers);
  const { counters } = await shop.client.list({ prefix: `${POLICY}:`, limit: 1_000 });
  expect(invoices.map(({ key }) => key).sort()).toEqual(counters.map(({ key }) => key));

  const byId = (a: { readonly id: string }, b: { readonly id: string }): number => a.id.localeCompare(b.id);
  for (const { key, customer, start, used, models, overage, unexplained, calls } of invoices) {
    const own = shop.calls.filter(
      (call) => call.customer === customer && call.billedIn === Date.parse(start),
    );
    expect(calls.toSorted(byId), key).toEqual(
      own.sort(byId).map(({ id, at, cost, labels }) => ({ id, at, cost, labels })),
    );
    // The only call of a period can be the one that is settled too late.
    expect(models, key).toEqual(own.length > 0 ? { large: sum(own) } : {});
    expect([used, overage, unexplained], key).toEqual([sum(own), Math.max(0, sum(own) - INCLUDED), 0]);
    expect(await shop.client.events(key, { limit: 0 }), key).toMatchObject({
      recorded: BigInt(used),
      count: calls.length,
    });
  }
  expect(shop.errors.filter((error) => error.includes("not billed"))).toEqual([]);
  expect(sum(invoices.map(({ used }) => ({ cost: used })))).toBe(sum(shop.calls));
  expect(new Set(shop.calls.map(periodStart)).size).toBeGreaterThan(1);
}

it("invoices each billing period once, with the cost of the tokens that the model counted, despite kills and webhook redeliveries", {
  timeout: 1_800_000,
}, async () => {
  // On a busy machine, the default timeouts would cause further elections.
  const cluster = await ProcessCluster.start({ flags: LONG_TIMEOUTS });
  onTestFinished(() => cluster.stop());
  const shop = new Shop(cluster);
  await setUp(shop.client, "minute");
  for (const customer of CUSTOMERS) {
    await shop.client.subjects.update(customer, { plan: "pro" });
    await shop.client.policies.override(POLICY, customer, { max: INCLUDED });
    await shop.client.budgets.put(POLICY, customer, "key=tight", { max: 1_000 });
  }
  await shop.listen();
  const statusOf = async (maxTokens: number): Promise<number | undefined> =>
    (await post(shop.url, { customer: "acme", key: "tight", prompt: "too much", maxTokens })).resume()
      .statusCode;
  expect([await statusOf(4_000), await statusOf(-1)]).toEqual([429, 400]);

  await withLeaderKill(cluster, () => shop.traffic());
  const tooLate = await shop.start("acme", "pause");
  const afterMidnight = await shop.start("globex", "pause");
  const end = periodStart(afterMidnight) + MINUTE_MS;
  await vi.waitUntil(async () => (await shop.clusterTime()) >= end, POLLING);
  await shop.finish(afterMidnight);
  await shop.settled([afterMidnight]);
  await withLeaderKill(cluster, () => shop.traffic());
  await surviveOutage(cluster, shop);

  const runs = await withLeaderKill(cluster, () => shop.invoice(periodStart(tooLate)));
  await shop.finish(tooLate);
  await shop.settled([tooLate]);
  expect(isLate(tooLate)).toBe(true);
  // Many of these duplicates belong to a period that has its invoice already.
  await withLeaderKill(cluster, async () => {
    for (const call of shop.calls) await shop.redeliver(call);
  });
  runs.push(...(await shop.invoice(Math.max(...shop.calls.map(({ billedIn = 0 }) => billedIn)))));

  const rerun = await vi.waitUntil(async () => {
    const ended = await shop.program("invoice").ended;
    // The command has the default timeout, which a busy machine can exceed.
    return !ended.error.includes("Unavailable") && ended;
  }, POLLING);
  expect(rerun).toMatchObject({ exitCode: 0, out: "" });
  await expectRightInvoices(shop, runs);
  expect(shop.lostResponses).toBeGreaterThan(0);
  expect(cluster.crashes).toEqual([]);
});

it("on SIGTERM, the gateway finishes a running stream and records its actual cost before it exits", {
  timeout: 300_000,
}, async () => {
  const cluster = await ProcessCluster.start({ flags: LONG_TIMEOUTS });
  onTestFinished(() => cluster.stop());
  const shop = new Shop(cluster);
  for (const command of ["setup month", "subscribe acme free", "credit acme order-7 5"])
    expect(await shop.program(...command.split(" ")).ended).toMatchObject({ exitCode: 0 });
  const gateway = shop.program("serve", "--port", "0");
  const [, url = ""] = await gateway.until(/(http:\S+)\n/);
  const response = await post(url, {
    customer: "acme",
    key: "k1",
    model: "large",
    prompt: "hello",
    maxTokens: 24,
  });
  gateway.child.kill("SIGTERM");
  await once(response.resume(), "end");
  expect((await gateway.ended).exitCode).toBe(0);
  const { sum: value, held } = await shop.client.sum({ prefix: `${POLICY}:` });
  expect([value, held]).toEqual([BigInt(INPUT_PRICE + 13 * OUTPUT_PRICE), undefined]);
});
