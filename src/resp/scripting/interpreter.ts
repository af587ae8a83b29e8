/** Runs Lua 5.1 scripts within their budgets. This is the only file that uses lua-redis-wasm. */

import { randomUUID } from "node:crypto";
import { createContext, Script } from "node:vm";
import { type LuaEngine, load, type ReplyValue } from "lua-redis-wasm";
import { defined } from "../../base/index.ts";
import type { Protocol } from "../replies.ts";
import { BOOTSTRAP, DRIVER } from "./driver.ts";

export const INSTRUCTIONS_MAX = 30_000_000;
/** The interpreter cannot execute `INSTRUCTIONS_MAX` instructions in less than this many ms. */
const INSTRUCTIONS_MIN_MS = 10;

/** One run of a script. All strings are latin1 strings. */
export interface LuaTask {
  readonly source: string;
  readonly protocol: Protocol;
  /** `KEYS` and `ARGV`; undefined if the script is only to be compiled. */
  readonly input: { readonly keys: readonly string[]; readonly args: readonly string[] } | undefined;
  /** Executes a command of the script, and returns its RESP2 reply. */
  command(request: readonly string[]): string;
}

export type LuaResult =
  | { readonly kind: "reply"; readonly reply: string }
  /** `line` is 0 if it is unknown. */
  | { readonly kind: "compile" | "runtime"; readonly message: string; readonly line: number };

/** Yields tasks, and receives the result of each. */
export type LuaTasks = Iterator<LuaTask, void, LuaResult>;

/** The limit that ended a sequence of tasks. `memory` includes the C stack. */
export type Interruption = "instructions" | "time" | "memory" | "reply";

/** A timeout of `node:vm` also stops WebAssembly, for example inside a library function that counts no instructions. */
const CALL = new Script("run()");
const DRIVER_BYTES = Buffer.from(DRIVER);

export class Interpreter {
  readonly #secret = randomUUID();
  readonly #context = createContext({
    run: () => this.#lua?.evalWithArgs(BOOTSTRAP, [], [DRIVER_BYTES, this.#secret]),
  });
  #lua: LuaEngine | undefined;
  #sequence: Sequence | undefined;

  /**
   * Runs the tasks in order. They share the instruction budget and the timeout. An interruption can come at any point, even
   * inside `tasks` or a command, so the caller must then discard all state that those change.
   */
  async run(tasks: LuaTasks, timeoutMs: number): Promise<Interruption | undefined> {
    this.#lua ??= await this.#load();
    const sequence = new Sequence(tasks);
    this.#sequence = sequence;
    let interruption: Interruption | undefined;
    try {
      const result: unknown = CALL.runInContext(this.#context, { timeout: timeoutMs });
      if (sequence.end === undefined)
        interruption = `${(result as { err?: Buffer } | null)?.err}`.includes("fuel")
          ? "instructions"
          : "memory";
      else if (sequence.end === "large") interruption = "reply";
    } catch (thrown) {
      interruption =
        (thrown as { code?: string }).code === "ERR_SCRIPT_EXECUTION_TIMEOUT" ? "time" : "memory";
    }
    this.#sequence = undefined;
    if (interruption !== undefined) this.#lua = undefined;
    if (sequence.bug !== undefined) throw sequence.bug;
    return interruption;
  }

  async #load(): Promise<LuaEngine> {
    const module = await load({ profile: "redis-7.0", limits: { maxFuel: INSTRUCTIONS_MAX } });
    const call = (args: Buffer[]): ReplyValue => {
      const sequence = defined(this.#sequence, "lua: calls come from a running script");
      const request = args.map((arg) => arg.toString("latin1"));
      try {
        if (request[0] !== this.#secret) return sequence.command(request);
        return sequence.control(request[1] ?? "", request[2] ?? "");
      } catch (bug) {
        // lua-redis-wasm would turn the exception into an error that the script can catch.
        sequence.bug ??= bug;
        return null;
      }
    };
    return module.create({ redisCall: call, redisPcall: call, log: () => undefined });
  }
}

/** The host's side of one run of the driver. */
class Sequence {
  end: "done" | "large" | undefined;
  /** An unexpected exception in a call from Lua. */
  bug: unknown;
  readonly #tasks: LuaTasks;
  readonly #startMs = performance.now();
  /** A number for each source, under which the driver caches the compiled script. */
  readonly #ids = new Map<string, number>();
  #task: LuaTask | undefined;
  #unchecked: readonly [kind: string, text: string] = ["", ""];

  constructor(tasks: LuaTasks) {
    this.#tasks = tasks;
  }

  command(request: readonly string[]): ReplyValue {
    return parseReply(defined(this.#task, "lua: a script is running").command(request), { at: 0 });
  }

  control(kind: string, text: string): ReplyValue {
    if (kind === "source") return bytes(this.#task?.source ?? "");
    if (kind === "checked") return this.#next(...this.#unchecked);
    if (performance.now() - this.#startMs < INSTRUCTIONS_MIN_MS) return this.#next(kind, text);
    // Make the driver check whether the script has caught the error of the instruction budget.
    this.#unchecked = [kind, text];
    return 0;
  }

  #next(kind: string, text: string): ReplyValue {
    const step = kind === "large" ? undefined : this.#tasks.next(parseResult(kind, text));
    if (step === undefined || step.done === true || this.bug !== undefined) {
      this.end = step === undefined ? "large" : "done";
      return null;
    }
    this.#task = step.value;
    const { source, protocol, input } = step.value;
    const id = this.#ids.get(source) ?? this.#ids.size + 1;
    this.#ids.set(source, id);
    if (input === undefined) return [id];
    const seed = Math.floor(Math.random() * 2 ** 31);
    return [id, protocol, seed, input.keys.map(bytes), input.args.map(bytes)];
  }
}

function bytes(text: string): Buffer {
  return Buffer.from(text, "latin1");
}

function parseResult(kind: string, text: string): LuaResult {
  if (kind === "compile") return { kind, message: text, line: 0 };
  if (kind !== "runtime") return { kind: "reply", reply: text };
  const [, line = "0", message = `ERR ${text}`] = /^(\d+) (.*)/s.exec(text) ?? [];
  return {
    kind,
    line: Number(line),
    message: message
      .replace(/__RLUA_E__:global-read:(.*)/s, "Script attempted to access nonexistent global variable '$1'")
      // A replaced global reports a position in the driver, which means nothing to the script's author.
      .replace(/^ERR driver:\d+: /, "ERR "),
  };
}

/** Parses the RESP2 reply at `cursor`, and advances the cursor. */
function parseReply(text: string, cursor: { at: number }): ReplyValue {
  const type = text[cursor.at];
  const end = text.indexOf("\r\n", cursor.at);
  const head = text.slice(cursor.at + 1, end);
  cursor.at = end + 2;
  if (type === "+") return { ok: bytes(head) };
  if (type === "-") return { err: bytes(head) };
  if (type === ":") return BigInt(head);
  const length = Number(head);
  if (length < 0) return null;
  if (type === "*") return Array.from({ length }, () => parseReply(text, cursor));
  cursor.at += length + 2;
  return bytes(text.slice(end + 2, end + 2 + length));
}
