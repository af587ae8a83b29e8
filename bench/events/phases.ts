/** Runs the phases after the load. A phase that fails is reported, and the later ones still run. */

import { numberText } from "../report/format.ts";
import type { Checks } from "./checks.ts";
import type { EventCluster } from "./cluster.ts";
import type { Print } from "./steps.ts";

/** Resolves with a summary of its result. */
type Action = () => Promise<string>;

export class Phases {
  hasFailed = false;
  readonly #system: EventCluster;
  readonly #checks: Checks;
  readonly #print: Print;
  readonly #rate: number;

  /** @param rate the maximum events per second during {@link underLoad} */
  constructor(system: EventCluster, checks: Checks, print: Print, rate: number) {
    this.#system = system;
    this.#checks = checks;
    this.#print = print;
    this.#rate = rate;
  }

  async run(name: string, action: Action): Promise<void> {
    await this.#checks.lap();
    const { load } = this.#system;
    const [beganMs, sent] = [performance.now(), load.sent];
    const result = await action().catch((error: unknown) => {
      this.hasFailed = true;
      return `FAILED: ${String(error).replace(/\s+/g, " ")}`;
    });
    const seconds = (performance.now() - beganMs) / 1_000;
    const rate = load.sent === sent ? "" : `; ${numberText((load.sent - sent) / seconds)} events/s`;
    const peaks = [...this.#system.peaksMb()].map(([id, usedMb]) => `${id} ${numberText(usedMb)}`);
    const costs = `checks ${await this.#checks.lap()} ms; peak RSS ${peaks.join(", ")} MiB`;
    this.#print(`- ${name}: ${numberText(seconds)} s; ${result}${rate}; ${costs}`);
  }

  async underLoad(name: string, action: Action): Promise<void> {
    await this.run(name, async () => {
      const stop = new AbortController();
      const loading = this.#system.load.run(Number.POSITIVE_INFINITY, stop.signal, this.#rate);
      const acting = action().finally(() => stop.abort());
      await Promise.allSettled([acting, loading]);
      return (await Promise.all([acting, loading]))[0];
    });
  }
}
