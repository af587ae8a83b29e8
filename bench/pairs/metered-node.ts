/** A single node with one monthly policy, and the events that scale/measures.ts sends to it. */

import type { PolicySettings, RaftallyClient } from "../../src/client/index.ts";
import { AMPLE, LIST_EVENTS } from "../application/job.ts";
import { patientClient, type Raftally, startRaftally, sumBelow } from "../contenders/raftally-cluster.ts";
import type { StartContext } from "../types.ts";
import { type NodeTimes, readNodeTimes } from "./side.ts";

export type Measure = NonNullable<PolicySettings["measure"]>;

/** The subjects from `first` on, over which a load spreads its events. */
export interface Subjects {
  readonly first: number;
  readonly count: number;
}

/** `known` checks IDs that the subjects have recorded. Every other call has a new ID. */
export type CallName = "lists" | "usage" | "limit" | "known";

const POLICY = "metered";
const CALLERS = 64;

/** Maps each serial to another number below 2 ** 32, so that IDs and subjects are unordered. */
function scramble(serial: number): number {
  return Math.imul(serial, 0x9e3779b1) >>> 0;
}

export class MeteredNode {
  readonly measure: Measure;
  readonly #raftally: Raftally;
  readonly #client: RaftallyClient;
  /** The number of IDs that were sent. */
  readonly #sent = new Map<Subjects, number>();
  /** The expected usage by subject. */
  readonly #used = new Map<string, number>();

  static async start(context: StartContext, measure: Measure): Promise<MeteredNode> {
    const node = new MeteredNode(await startRaftally(context, 1, { flags: ["--new-cluster"] }), measure);
    await node.#client.policies.put(POLICY, { max: AMPLE, per: "month", measure });
    return node;
  }

  private constructor(raftally: Raftally, measure: Measure) {
    this.measure = measure;
    this.#raftally = raftally;
    this.#client = patientClient(raftally);
  }

  sent(subjects: Subjects): number {
    return this.#sent.get(subjects) ?? 0;
  }

  /** Sends one list, or one call from each caller. Returns the number of events. */
  async runRound(name: CallName, subjects: Subjects): Promise<number> {
    const events = Array.from({ length: name === "lists" ? LIST_EVENTS : CALLERS }, () =>
      name === "known"
        ? this.#event(subjects, Math.floor(Math.random() * this.sent(subjects)))
        : this.#newEvent(subjects),
    );
    const client = this.#client;
    const at = new Date();
    if (name === "lists") await client.usage.record(events.map((event) => ({ ...event, at })));
    else if (name === "usage")
      await Promise.all(events.map((event) => client.usage.record({ ...event, at })));
    else
      await Promise.all(
        events.map(({ by, event, ...limit }) => client.limit({ ...limit, cost: by }, { event })),
      );
    return events.length;
  }

  cpuTimes(): NodeTimes {
    return readNodeTimes(this.#raftally);
  }

  /** @throws {Error} if the counters do not add up to the acknowledged events. */
  async checkCount(): Promise<void> {
    const expected = BigInt(this.#used.values().reduce((sum, used) => sum + used, 0));
    const found = await sumBelow(this.#raftally, `${POLICY}:`);
    if (found !== expected)
      throw new Error(`${this.measure}: the counters add up to ${found} instead of ${expected}`);
  }

  stop(): Promise<void> {
    return this.#raftally.cluster.stop();
  }

  #newEvent(subjects: Subjects) {
    const serial = this.sent(subjects);
    this.#sent.set(subjects, serial + 1);
    const event = this.#event(subjects, serial);
    const { subject, by } = event;
    this.#used.set(subject, this.measure === "peak" ? by : (this.#used.get(subject) ?? 0) + by);
    return event;
  }

  /** The ID is as long as a UUID. Each reading raises its peak, which is the case with the most work. */
  #event({ first, count }: Subjects, serial: number) {
    return {
      policy: POLICY,
      subject: String(first + (scramble(serial) % count)),
      event: `${scramble(serial)}-`.padEnd(36, "0"),
      by: this.measure === "peak" ? serial + 1 : 1,
    };
  }
}
