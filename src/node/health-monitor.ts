/** Polls the threads that cannot report a hang themselves, exchanges health reports with the peers, and logs changes of the verdict. */

import { HEALTH_VERSION } from "../base/index.ts";
import type { NodeId } from "../raft/index.ts";
import { type NodeStore, readFlushTask } from "../store/index.ts";
import type { Transport } from "../transport/index.ts";
import type { NodeEvent, PolledTask } from "./decide/events.ts";
import type { NodeReducer } from "./decide/reducer.ts";
import type { Telemetry } from "./telemetry.ts";

/** A healthy front end is pinged at this interval, because wake-ups account for most of an idle node's CPU use. */
const PING_MS = 500;
/** One request can keep a healthy front end busy for this long. */
const FRONT_END_ALLOWANCE_MS = 100;

/** Pings the front-end threads. Returns a function that tells whether all have made progress since. */
export type PingFrontEnd = () => () => boolean;

interface MonitoredParts {
  readonly store: Pick<NodeStore, "load">;
  readonly reducer: Pick<NodeReducer, "health" | "clusterVersion">;
  readonly transport: Pick<Transport, "send">;
  readonly telemetry: Pick<Telemetry, "report">;
  readonly pingFrontEnd?: PingFrontEnd | undefined;
}

export class HealthMonitor {
  readonly #parts: MonitoredParts;
  #ping = { id: 0, sentMs: 0, hasProgress: (): boolean => true };
  #wasLate = false;
  /** The names in the last verdict that was logged. */
  #logged = "";

  constructor(parts: MonitoredParts) {
    this.#parts = parts;
  }

  poll(isCopying: boolean, nowMs: number): NodeEvent {
    this.#logChange();
    const flush = readFlushTask(this.#parts.store.load);
    return { kind: "threads", flush, frontEnd: this.#pollFrontEnd(nowMs), isCopying };
  }

  #pollFrontEnd(nowMs: number): PolledTask {
    const { pingFrontEnd } = this.#parts;
    let isDone = this.#ping.hasProgress();
    if (isDone && pingFrontEnd !== undefined && (this.#wasLate || nowMs - this.#ping.sentMs >= PING_MS)) {
      this.#ping = { id: this.#ping.id + 1, sentMs: nowMs, hasProgress: pingFrontEnd() };
      this.#wasLate = false;
      isDone = false;
    } else this.#wasLate = !isDone;
    return { id: this.#ping.id, allowanceMs: FRONT_END_ALLOWANCE_MS, isDone };
  }

  /** @param links - the protocol version of each link that is up. */
  broadcast(links: ReadonlyMap<NodeId, number>, nowMs: number): void {
    const { reducer, transport } = this.#parts;
    if (reducer.clusterVersion < HEALTH_VERSION) return;
    const parts = reducer.health.report(nowMs);
    for (const [peer, version] of links)
      if (version >= HEALTH_VERSION) transport.send(peer, { kind: "health", parts });
  }

  #logChange(): void {
    const { slowParts, sickParts } = this.#parts.reducer.health.verdict;
    const names = [...slowParts, ...sickParts].map(({ part }) => part).join();
    if (names === this.#logged) return;
    this.#logged = names;
    this.#parts.telemetry.report({ kind: "health", slowParts, isSick: sickParts.length > 0 });
  }
}
