/** One side of a pair: a single node, and an application process that loads it with the client of the same commit. */

import { type ChildProcess, fork } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { SUBJECTS } from "../application/job.ts";
import { tracked } from "../child.ts";
import { patientClient, type Raftally, startRaftally, sumBelow } from "../contenders/raftally-cluster.ts";
import { markDigits } from "../load/http-work.ts";
import type { StartContext } from "../types.ts";
import { LOADS, type LoadName, type PairJob } from "./loads.ts";

export const THREAD_COLUMNS = ["HTTP thread, µs", "apply thread, µs", "whole node, µs"] as const;
export const NODE_COLUMNS = ["HTTP thread, µs", "apply thread, µs", "client, µs", "whole node, µs"] as const;

const BATCH_KEYS = 1_000;

export type NodeTimes = Readonly<Record<(typeof THREAD_COLUMNS)[number], number>>;
type CpuTimes = Readonly<Record<(typeof NODE_COLUMNS)[number], number>>;

/** The CPU time of each live thread, in µs. Unlike `stat`, `schedstat` is not rounded to ticks. */
export function readThreads(pid: number | undefined): { readonly name: string; readonly us: number }[] {
  return readdirSync(`/proc/${pid}/task`).flatMap((thread) => {
    const read = (file: string): string => readFileSync(`/proc/${pid}/task/${thread}/${file}`, "utf8");
    try {
      return { name: read("comm"), us: Number.parseInt(read("schedstat"), 10) / 1_000 };
    } catch {
      // The thread has just ended.
      return [];
    }
  });
}

export function sumThreads(threads: ReturnType<typeof readThreads>, namePart: string = ""): number {
  return threads.reduce((sum, { name, us }) => (name.includes(namePart) ? sum + us : sum), 0);
}

/** The CPU time of a single node since its start. */
export function readNodeTimes({ cluster }: Raftally): NodeTimes {
  const threads = readThreads(cluster.pid("n1"));
  return {
    "HTTP thread, µs": sumThreads(threads, "-http"),
    "apply thread, µs": sumThreads(threads, "-state"),
    "whole node, µs": sumThreads(threads),
  };
}

export class Side {
  readonly #raftally: Raftally;
  readonly #name: LoadName;
  readonly #application: ChildProcess;
  #rounds = 0;

  static async start(context: StartContext, name: LoadName): Promise<Side> {
    const raftally = await startRaftally(context, 1, { flags: ["--new-cluster"] });
    const [client, { policy, isRead }] = [patientClient(raftally), LOADS[name]];
    if (policy !== undefined) await client.policies.put(name, policy);
    for (let first = 0; isRead && first < SUBJECTS; first += BATCH_KEYS)
      await client.batch(
        Array.from({ length: BATCH_KEYS }, (_, at) => ({ key: `${name}:${markDigits(first + at)}` })),
      );
    const side = new Side(raftally, name);
    await side.#reply();
    return side;
  }

  private constructor(raftally: Raftally, name: LoadName) {
    const { url, redisPort } = raftally.cluster.node("n1");
    const clientModule = pathToFileURL(join(raftally.directory, "program/dist/client/index.js")).href;
    const job: PairJob = { name, clientModule, url, redisPort };
    this.#raftally = raftally;
    this.#name = name;
    this.#application = fork(join(import.meta.dirname, "application.ts"), [JSON.stringify(job)]);
    tracked(this.#application);
  }

  /** Runs the rounds without a pause. */
  run(rounds: number): Promise<void> {
    this.#rounds += rounds;
    this.#application.send(rounds);
    return this.#reply();
  }

  /** The CPU time since the start. */
  cpuTimes(): CpuTimes {
    return { ...readNodeTimes(this.#raftally), "client, µs": sumThreads(readThreads(this.#application.pid)) };
  }

  /** @throws {Error} if the counters do not add up to the acknowledged operations. */
  async checkCount(): Promise<void> {
    const { callers, weight = 1, isRead, metered } = LOADS[this.#name];
    const counted = metered?.fails ? 0 : this.#rounds * callers * weight;
    const expected = BigInt(isRead ? SUBJECTS : counted);
    const found = await sumBelow(this.#raftally, `${this.#name}:`);
    if (found !== expected)
      throw new Error(`${this.#name}: the counters add up to ${found} instead of ${expected}`);
  }

  async stop(): Promise<void> {
    this.#application.kill();
    await this.#raftally.cluster.stop();
  }

  #reply(): Promise<void> {
    return new Promise((resolve, reject) => {
      const onExit = (): void => reject(new Error(`${this.#name}: the application has failed`));
      if (!this.#application.connected) return onExit();
      this.#application.once("exit", onExit).once("message", () => {
        this.#application.off("exit", onExit);
        resolve();
      });
    });
  }
}
