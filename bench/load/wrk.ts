/**
 * Generates HTTP load with wrk, which needs less CPU than the sockets of this process (see http.ts).
 *
 * wrk stops without waiting for open answers, so up to one request of each connection may happen without being counted.
 */

import { spawn, spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { tracked } from "../child.ts";
import type { Timing } from "../types.ts";
import type { LoadResult } from "./closed-loop.ts";
import { type HttpWork, ID_MARK, KEY_MARK, portOf, requestOf } from "./http-work.ts";

/** wrk takes whole seconds; it is stopped when the time is over. */
const LONGEST = "36000s";
/** Slower answers count as errors. */
const TIMEOUT = "10s";
const TELL_MS = 200;

/** Marks the place of the header line that differs between requests. */
const MARK = "<numbered>";

/** The output of the script. Times in µs. */
interface Printed {
  readonly requests: number;
  readonly bytes: number;
  readonly durationUs: number;
  readonly errors: number;
  readonly cpuSeconds: number;
  readonly p50: number;
  readonly p99: number;
  readonly p999: number;
  readonly max: number;
}

/**
 * Runs wrk twice: to warm up and to measure.
 * @param directory for its script
 * @throws {Error} if a connection broke, or a status was not 200. Redirects go unnoticed, so compare the sum.
 */
export async function wrkLoad(
  work: HttpWork,
  timing: Pick<Timing, "warmupSeconds" | "seconds" | "signal">,
  directory: string,
): Promise<LoadResult> {
  // A signal at the very start would kill wrk.
  const warm = await runOnce(work, Math.max(0.1, timing.warmupSeconds), timing.signal, directory, "w");
  const { requests, durationUs, cpuSeconds, ...latency } = await runOnce(
    work,
    timing.seconds,
    timing.signal,
    directory,
    "m",
  );
  const seconds = durationUs / 1e6;
  return {
    rate: (requests * work.weight) / seconds,
    acknowledged: (warm.requests + requests) * work.weight,
    underway: work.connections * work.weight * 2,
    figures: {
      p50: latency.p50 / 1_000,
      p99: latency.p99 / 1_000,
      p999: latency.p999 / 1_000,
      max: latency.max / 1_000,
      cpu: cpuSeconds / seconds,
    },
  };
}

/** One run of wrk. @param name of its script; each run numbers its requests by itself */
async function runOnce(
  work: HttpWork,
  seconds: number,
  signal: AbortSignal,
  directory: string,
  name: string,
): Promise<Printed> {
  signal.throwIfAborted();
  const script = join(directory, `wrk-${name}.lua`);
  await writeFile(script, scriptOf(work, name));
  // One thread for each node, because a thread keeps to one address.
  const threads = work.urls.length;
  const connections = Math.floor(work.connections / threads) * threads;
  const numbers = ["-t", String(threads), "-c", String(connections), "-d", LONGEST, "--timeout", TIMEOUT];
  const args = [...numbers, "-s", script, work.urls[0] ?? ""];
  const child = spawn("wrk", args, { stdio: ["ignore", "pipe", "pipe"] });
  tracked(child);
  const stop = (): void => {
    child.kill("SIGINT");
  };
  // wrk ignores signals until its threads run, so repeat the signal until it has ended.
  let telling: NodeJS.Timeout | undefined;
  const timer = setTimeout(() => {
    stop();
    telling = setInterval(stop, TELL_MS);
  }, seconds * 1_000);
  const kill = (): void => {
    child.kill("SIGKILL");
  };
  signal.addEventListener("abort", kill, { once: true });
  try {
    let printed = "";
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => {
        printed += text;
      });
    }
    await once(child, "close");
    signal.throwIfAborted();
    return resultIn(printed);
  } finally {
    clearTimeout(timer);
    clearInterval(telling);
    signal.removeEventListener("abort", kill);
  }
}

/** @throws {Error} if wrk printed no result, or saw errors */
export function resultIn(printed: string): Printed {
  const json = /^RESULT (.*)$/m.exec(printed)?.[1];
  if (json === undefined) throw new Error(`wrk did not end as it should: ${printed.trim()}`);
  const result = JSON.parse(json) as Printed;
  if (result.errors > 0) throw new Error(`wrk saw ${result.errors} errors: ${printed.trim()}`);
  return result;
}

/** A Lua string literal. */
function quoted(text: string): string {
  const escaped = text.replace(/[\\"\r\n]/g, (one) => ({ "\r": "\\r", "\n": "\\n" })[one] ?? `\\${one}`);
  return `"${escaped}"`;
}

/**
 * The Lua expression for the header line that differs between requests. `n` is the number of the request in its thread.
 * @throws {Error} for sessions, because a script does not know the connection of a request
 */
function numberedLua({ numbered }: HttpWork, name: string): string {
  if (numbered === undefined) return '""';
  if (numbered.kind === "session") throw new Error("wrk cannot keep a session for each caller");
  return `"Idempotency-Key: ${numbered.prefix}-${name}-" .. id .. "-" .. n .. "\\r\\n"`;
}

/** Equal requests: wrk builds one and repeats it without calling the script. */
function aloneLua({ method, paths, body }: HttpWork): string {
  const lines = [`wrk.method = ${quoted(method)}`, `wrk.path = ${quoted(paths[0] ?? "/")}`];
  if (method === "POST") lines.push(`wrk.body = ${quoted(body ?? "")}`);
  if (body !== undefined) lines.push('wrk.headers["Content-Type"] = "application/json"');
  return lines.join("\n");
}

/** Requests with different paths are built before the start. Only numbered ones are built one by one. */
function manyLua(work: HttpWork, name: string): string {
  const made = work.paths.map((path) => quoted(requestOf(work, path, MARK)));
  const request =
    work.numbered === undefined
      ? "return before[at]"
      : `return before[at] .. ${numberedLua(work, name)} .. after[at]`;
  return `local before, after = {}, {}
for at, text in ipairs({ ${made.join(",\n  ")} }) do
  local mark = string.find(text, ${quoted(MARK)}, 1, true)
  before[at] = string.sub(text, 1, mark - 1)
  after[at] = string.sub(text, mark + ${MARK.length})
  if ${work.numbered === undefined} then before[at] = before[at] .. after[at] end
end

local n = -1
function request()
  n = n + 1
  local at = n % #before + 1
  ${request}
end`;
}

/** Requests for random keys are concatenated one by one. @param name of the run: one letter */
function randomLua(work: HttpWork, keys: number, name: string): string {
  const expressions: Readonly<Record<string, string>> = {
    [KEY_MARK]: `string.format("%0${KEY_MARK.length}d", math.random(0, ${keys - 1}))`,
    [ID_MARK]: `string.format("${name}%d%0${ID_MARK.length - 2}d", id, n)`,
    [MARK]: numberedLua(work, name),
  };
  const marks = new RegExp(`(${Object.keys(expressions).join("|")})`);
  const parts = requestOf(work, work.paths[0] ?? "/", MARK).split(marks);
  // Each run needs its own seed. Otherwise it would repeat the keys of the run before, and find them cached.
  return `function init()
  math.randomseed(${randomInt(2 ** 30)} + id)
end

local n = -1
function request()
  n = n + 1
  return ${parts.map((part) => expressions[part] ?? quoted(part)).join(" .. ")}
end`;
}

function requestsLua(work: HttpWork, name: string): string {
  if (work.keys !== undefined) return randomLua(work, work.keys, name);
  return work.paths.length === 1 && work.numbered === undefined ? aloneLua(work) : manyLua(work, name);
}

/** The script for a load. @param name of the run, so that two runs never use the same numbers */
export function scriptOf(work: HttpWork, name: string): string {
  return `local addresses = { ${work.urls.map((url) => portOf(url)).join(", ")} }
local threads = 0
function setup(thread)
  threads = threads + 1
  thread:set("id", threads)
  thread.addr = wrk.lookup("127.0.0.1", tostring(addresses[threads]))[1]
end

${requestsLua(work, name)}

function done(summary, latency, requests)
  local e = summary.errors
  io.write(string.format(
    'RESULT {"requests":%d,"bytes":%d,"durationUs":%d,"errors":%d,"cpuSeconds":%f,"p50":%d,"p99":%d,"p999":%d,"max":%d}\\n',
    summary.requests, summary.bytes, summary.duration, e.connect + e.read + e.write + e.status + e.timeout,
    os.clock(), latency:percentile(50), latency:percentile(99), latency:percentile(99.9), latency.max))
end
`;
}

/** The version of wrk; undefined if it is not installed. (It prints its version with exit code 1.) */
export function wrkVersion(): string | undefined {
  const { error, stdout } = spawnSync("wrk", ["-v"], { encoding: "utf8" });
  if (error !== undefined) return undefined;
  return /^wrk (?:debian\/)?(\S+)/m.exec(stdout)?.[1] ?? "of an unknown version";
}
