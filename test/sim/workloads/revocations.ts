/**
 * An operator who revokes tokens, and clients whose requests carry an access version. The front ends of these clients
 * read the access rules once per process, and again only when a request is refused. So they are as outdated as a real
 * front end can be after a pause. Each write adds a different amount, so the checker can recognize it in the log.
 */

import type { Prng } from "../../../src/base/index.ts";
import {
  type Consistency,
  isAccessChanged,
  type ReadResult,
  type WriteResult,
} from "../../../src/node/service/index.ts";
import {
  ACCESS_SETTING,
  type Command,
  type SetSetting,
  TOKEN_SETTING,
} from "../../../src/state-machine/index.ts";
import { GUARDED_KEY } from "../checkers/revocations-hold.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Request } from "../engine/hooks.ts";
import type { Profile } from "../engine/profile.ts";
import type { Roster } from "../engine/roster.ts";
import type { SimNode } from "../engine/sim-node.ts";

const TOKENS = 3;
/** The maximum time between two requests of the clients, ms. */
const PAUSE_MS = 40;

interface RevocationsOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly profile: Profile;
  readonly roster: Roster;
}

export class Revocations {
  readonly #options: RevocationsOptions;
  /** The version of the rules that the front end of each process has cached. */
  readonly #cached: Map<SimNode, { readonly boot: number; readonly version: number }> = new Map();
  /** The index of the last acknowledged change that takes a permission away. */
  #revokedAt = 0;
  #writes = 0;
  #isStopped = false;

  constructor(options: RevocationsOptions) {
    this.#options = options;
  }

  start(): void {
    const { revokeEveryMs } = this.#options.profile;
    if (revokeEveryMs === 0) return;
    this.#repeat(2 * revokeEveryMs, (node) => this.#changeRules(node));
    this.#repeat(PAUSE_MS, (node) => this.#request(node));
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Gives some requests of other clients the access version of the node's front end. */
  authorize(node: SimNode): { readonly accessVersion?: number; readonly isOutdated: boolean } {
    const cached = this.#cached.get(node);
    if (cached?.boot !== node.boot || this.#options.prng.chance(0.5)) return { isOutdated: false };
    return { accessVersion: cached.version, isOutdated: cached.version < this.#revokedAt };
  }

  #repeat(gapMsMax: number, act: (node: SimNode) => void): void {
    const { queue, prng, roster } = this.#options;
    queue.after(prng.real() * gapMsMax, () => {
      if (this.#isStopped) return;
      const node = prng.pick(roster.nodes);
      if (node.isUp) act(node);
      this.#repeat(gapMsMax, act);
    });
  }

  #changeRules(node: SimNode): void {
    const { prng } = this.#options;
    const name = `${TOKEN_SETTING}t${prng.between(1, TOKENS)}`;
    const operation = prng.pick<SetSetting>([
      { kind: "setting", name, value: "{}", ifAbsent: true },
      { kind: "setting", name, value: undefined },
      { kind: "setting", name, value: undefined },
      { kind: "setting", name: ACCESS_SETTING, value: `${prng.between(1, 9)}` },
    ]);
    node.request(
      (id) => ({ kind: "write", id, command: { operation }, forwarding: "wait" }),
      (answer) => {
        const result = answer as WriteResult;
        if (result.kind !== "applied") return;
        if (operation.ifAbsent !== true) this.#revokedAt = Math.max(this.#revokedAt, result.index);
        // The first request after the acknowledgement is the most likely to find an outdated node.
        this.#options.queue.after(0, () => this.#requestEverywhere());
      },
    );
  }

  #requestEverywhere(): void {
    for (const node of this.#options.roster.nodes) if (node.isUp && !this.#isStopped) this.#request(node);
  }

  #request(node: SimNode): void {
    const cached = this.#cached.get(node);
    if (cached?.boot !== node.boot) return this.#readRules(node, "stale");
    const { prng } = this.#options;
    const accessVersion = cached.version;
    const consistency = prng.chance(0.7) ? "linearizable" : "stale";
    const command: Command = { operation: { kind: "add", key: GUARDED_KEY, by: BigInt(++this.#writes) } };
    const isWrite = prng.chance(0.5);
    const ask = (id: number): Request =>
      isWrite
        ? { kind: "write", id, command, forwarding: "wait", accessVersion }
        : { kind: "read", id, query: { kind: "get", key: GUARDED_KEY }, consistency, accessVersion };
    node.request(ask, (result) => {
      // Some front ends stay outdated, as if their read had failed.
      if (isAccessChanged(result as WriteResult | ReadResult) && prng.chance(0.5))
        this.#options.queue.after(0, () => this.#readRules(node, "linearizable"));
    });
  }

  #readRules(node: SimNode, consistency: Consistency): void {
    const { boot } = node;
    node.request(
      (id) => ({ kind: "read", id, query: { kind: "settings" }, consistency }),
      (answer) => {
        const result = answer as ReadResult;
        if (result.kind === "answer") this.#cached.set(node, { boot, version: result.index });
      },
    );
  }
}
