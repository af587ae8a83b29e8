/** Sends events to a Raftally cluster, and reads their costs and totals. */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import Database from "better-sqlite3";
import { request } from "undici";
import type { ProcessCluster } from "../../chaos/index.ts";
import type { RaftallyClient } from "../../src/client/index.ts";
import { peakMb } from "../contenders/memory-limit.ts";
import { numberText } from "../report/format.ts";
import { sampleOf, scrape } from "../rows/metrics.ts";
import { AT, EventLoad, type LoadPlan, POLICY, type UsageEvent } from "./load.ts";
import { type Reading, readCosts, sum } from "./steps.ts";

/** Only detects hangs: copying and verifying a gigabyte under load can take many minutes. */
export const TIMEOUT_MS = 1_800_000;
export const PATIENT = { timeoutMs: 300_000, attemptTimeoutMs: 120_000 } as const;
const POLL_MS = 200;

/** Repeats `attempt` until it returns a value. */
export async function poll<Value>(
  what: string,
  attempt: () => Promise<Value | undefined>,
  timeoutMs: number = TIMEOUT_MS,
): Promise<Value> {
  for (const until = performance.now() + timeoutMs; performance.now() < until; await sleep(POLL_MS)) {
    const value = await attempt();
    if (value !== undefined) return value;
  }
  throw new Error(`timed out after ${timeoutMs / 1_000} s waiting for ${what}`);
}

async function post(url: string, body: string): Promise<{ status: number; text: string }> {
  const headers = { "content-type": "application/json" };
  const response = await request(`${url}/v1/usage`, { method: "POST", headers, body });
  return { status: response.statusCode, text: await response.body.text() };
}

export class EventCluster {
  readonly cluster: ProcessCluster;
  readonly load: EventLoad;
  retries = 0;
  #leaderUrl: string | undefined;

  constructor(cluster: ProcessCluster, plan: LoadPlan) {
    this.cluster = cluster;
    this.load = new EventLoad(plan, (events) => this.#send(events));
  }

  get client(): RaftallyClient {
    return this.cluster.client(0, PATIENT);
  }

  /** Unlike `ProcessCluster.leader`, this gives up eventually. */
  leader(): Promise<string> {
    const find = async (): Promise<string | undefined> =>
      (await this.cluster.views()).find(({ role }) => role === "leader")?.id;
    return poll("a leader", find, PATIENT.timeoutMs);
  }

  async #send(events: readonly UsageEvent[]): Promise<void> {
    const items = events.map(
      ({ subject, event, by }) =>
        `{"policy":"${POLICY}","subject":"${subject}","event":"${event}","by":${by},"at":"${AT}"}`,
    );
    const body = `{"events":[${items}]}`;
    let accepted = /"status":"counted"/g;
    let failure = "";
    const attempt = async (): Promise<string | undefined> => {
      this.#leaderUrl ??= this.cluster.node(await this.leader()).url;
      const response = await post(this.#leaderUrl, body).catch((error) => ({ status: 0, text: `${error}` }));
      if (response.status > 0 && response.status < 500 && ![307, 429].includes(response.status))
        return response.text;
      failure = response.text;
      this.#leaderUrl = undefined;
      this.retries++;
      // The failed attempt may have been applied.
      accepted = /"status":"(?:counted|duplicate)"/g;
      return undefined;
    };
    const text = await poll("the cluster to accept events", attempt, PATIENT.timeoutMs).catch((cause) => {
      throw new Error(`the last attempt to send events got ${failure}`, { cause });
    });
    const counted = text.match(accepted)?.length ?? 0;
    if (counted !== events.length)
      throw new Error(`${counted} of ${events.length} new events were counted: ${text.slice(0, 300)}`);
  }

  /** The largest state database, with and without its free pages. Changes count once a node has flushed them. */
  size(): { readonly fileBytes: number; readonly usedBytes: number } {
    let [fileBytes, usedBytes] = [0, 0];
    for (const { id } of this.cluster.nodes.filter((node) => this.cluster.isRunning(node.id))) {
      const database = new Database(join(this.cluster.data(id), "state.db"), { readonly: true });
      try {
        const read = (name: string): number => Number(database.pragma(name, { simple: true }));
        fileBytes = Math.max(fileBytes, read("page_count") * read("page_size"));
        usedBytes = Math.max(usedBytes, (read("page_count") - read("freelist_count")) * read("page_size"));
      } finally {
        database.close();
      }
    }
    return { fileBytes, usedBytes };
  }

  /** The peak resident memory of each node since its latest start. */
  peaksMb(): ReadonlyMap<string, number> {
    return new Map(this.cluster.nodes.map(({ id }) => [id, peakMb(this.cluster.pid(id))]));
  }

  async read(): Promise<Reading> {
    const { cluster } = this;
    const metrics = await Promise.all(cluster.urls.map((url) => scrape(url)));
    return {
      nodes: cluster.nodes.map(({ id }) => readCosts([cluster.pid(id)])),
      databaseBytes: this.size().usedBytes,
      peakMb: Math.max(...this.peaksMb().values()),
      snapshots: sum(metrics.map((own) => sampleOf(own, "raftally_snapshots_taken_total"))),
    };
  }

  /** @throws {Error} if the usage report differs from the events sent, from the sequence number `first` on */
  async verifyTotals(first = 0): Promise<string> {
    const expected = this.load.totals(first);
    const subjects = expected.size;
    const beganMs = performance.now();
    for await (const { subject, used } of this.client.usage.list({ policy: POLICY, at: AT })) {
      if (Number(used) !== expected.get(subject))
        throw new Error(`${subject} has used ${used}, expected ${expected.get(subject)}`);
      expected.delete(subject);
    }
    if (expected.size > 0) throw new Error(`the usage report lacks ${expected.size} subjects`);
    return `${numberText(subjects)} totals match, read in ${numberText(performance.now() - beganMs)} ms`;
  }
}
