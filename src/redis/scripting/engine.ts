/**
 * The script engine, in the calling thread. A node runs it in a worker thread (threaded-engine.ts).
 *
 * When a script exceeds a budget, the whole attempt is discarded, and the round runs again up to that script. An interrupted
 * script therefore leaves nothing behind, neither in the counters nor in the interpreter.
 */

import type { GroupResult, ScriptEngine, ScriptRound } from "../../node/service/index.ts";
import { Attempt, type Cutoff } from "./attempt.ts";
import { REPLY_BYTES_MAX, REPLY_DEPTH_MAX } from "./driver.ts";
import { failRound } from "./failed-round.ts";
import { INSTRUCTIONS_MAX, Interpreter, type Interruption } from "./interpreter.ts";

/** The CPU time that one script may use, ms. */
const CPU_MS = 250;
/** The wall-clock time after which the first attempt at a round is interrupted, ms. */
const FIRST_TIMEOUT_MS = 320;

const BUDGETS: Readonly<Record<Interruption, string>> = {
  instructions: `${INSTRUCTIONS_MAX / 1e6} million instructions`,
  time: `${CPU_MS} ms of CPU time`,
  memory: "memory or stack",
  reply: `${REPLY_BYTES_MAX / 1_000} KB or ${REPLY_DEPTH_MAX} levels for the reply`,
};

export class LuaScriptEngine implements ScriptEngine {
  readonly #interpreter = new Interpreter();

  /** @param isSupervised - the caller ends this thread if the round takes too long, so the engine needs no timeout. */
  async run(round: ScriptRound, isSupervised: boolean = false): Promise<readonly GroupResult[]> {
    try {
      return await this.#run(round, isSupervised);
    } catch (cause) {
      return failRound(round, cause);
    }
  }

  async #run(round: ScriptRound, isSupervised: boolean): Promise<readonly GroupResult[]> {
    let cutoff: Cutoff | undefined;
    let timeoutMs = FIRST_TIMEOUT_MS;
    for (let attempts = 1; ; attempts++) {
      const attempt = new Attempt(round, cutoff);
      const interruption = await this.#interpreter.run(attempt.tasks(), isSupervised ? undefined : timeoutMs);
      if (interruption === undefined) return attempt.results;
      const { position, used } = attempt;
      const { user, system } = process.threadCpuUsage(attempt.cpuAtStart);
      const hasBegun = position >= 0 && position !== cutoff?.scripts;
      if (interruption === "time" && (!hasBegun || user + system < CPU_MS * 1_000)) {
        // The machine was busy, or the process was paused.
        timeoutMs *= 2;
      } else if (interruption === "memory" && position <= 0 && attempts === 1) {
        // The garbage of earlier rounds may have filled the memory. The next attempt has a new interpreter.
      } else if (!hasBegun) {
        throw new Error(`the interpreter exceeded its budget of ${BUDGETS[interruption]} outside a script`);
      } else if (position > 0 && (interruption === "instructions" || interruption === "memory")) {
        // The earlier scripts have used some of these budgets, so this script waits for a round in which it is the first.
        cutoff = { scripts: position };
      } else {
        const error = `ERR Script exceeded its budget of ${BUDGETS[interruption]}. Nothing was changed.`;
        cutoff = { scripts: position, error, used };
      }
    }
  }
}
