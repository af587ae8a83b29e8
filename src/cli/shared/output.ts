/**
 * Terminal output: tables, wrapped text, and three-line error messages that say what happened, why, and what to try.
 */

import { createInterface } from "node:readline/promises";
import { type Explanation, formatTimeSpan, printable, shellWord, visible } from "../../base/index.ts";
import { distrust, OutcomeUnknown, RaftallyError, Refused } from "../../client/index.ts";
import { EXIT, KEY_RULE } from "./command.ts";
import { LogWriter } from "./log-writer.ts";
import type { Screen, Terminal } from "./terminal.ts";

export const CONSOLE: Terminal = {
  out: (line) => void process.stdout.write(`${line}\n`),
  error: (line) => void process.stderr.write(`${line}\n`),
  exit: (code) => process.exit(code),
  nonBlocking: () => {
    const gap = (lines: number): string =>
      `raftally: ${lines} lines were dropped here because the output was not being read\n`;
    const out = new LogWriter(1, gap);
    const error = new LogWriter(2, gap);
    return {
      out: (line) => out.write(`${line}\n`),
      error: (line) => error.write(`${line}\n`),
      isClosed: () => out.isClosed || error.isClosed,
    };
  },
  get screen() {
    return process.stdout.isTTY === true ? createScreen(process.stdout) : undefined;
  },
  ask: async (question) => {
    if (process.stdin.isTTY !== true) return undefined;
    using lines = createInterface({ input: process.stdin, output: process.stderr });
    // Treat Ctrl-D as an empty answer. Otherwise `question` would wait forever.
    const closed = new Promise<string>((resolve) => lines.once("close", () => resolve("")));
    return await Promise.race([lines.question(question), closed]);
  },
};

/** The screen truncates long lines so that they do not wrap, and clears the rest of the previous frame. */
function createScreen(stream: NodeJS.WriteStream): Screen {
  const { rows, columns } = stream;
  const show = (lines: readonly string[]): void => {
    const body = lines.map((line) => `${line.slice(0, columns)}\u001b[K\n`).join("");
    stream.write(`\u001b[H${body}\u001b[J`);
  };
  return { rows, columns, show };
}

export interface Column {
  readonly title: string;
  /** Set this for numbers, which are easier to compare when they are right-aligned. */
  readonly align?: "right";
  /** In characters. A longer cell is shown in full, but does not widen the column for other rows. */
  readonly widthMax?: number;
}

/** Returns the lines of a table: the titles, then the rows, with each cell padded to the width of its column. */
export function table(columns: readonly Column[], rows: readonly (readonly string[])[]): string[] {
  const safe = rows.map((row) => row.map(printable));
  const widths = columns.map((column, at) =>
    safe.reduce(
      (width, row) => Math.max(width, Math.min(row[at]?.length ?? 0, column.widthMax ?? Infinity)),
      column.title.length,
    ),
  );
  const line = (cells: readonly string[]): string =>
    columns
      .map(({ align }, at) => {
        const cell = cells[at] ?? "";
        const width = widths[at] ?? 0;
        return align === "right" ? cell.padStart(width) : cell.padEnd(width);
      })
      .join("  ")
      .trimEnd();
  return [line(columns.map(({ title }) => title)), ...safe.map(line)];
}

const WIDTH = 92;

/** Wraps text at spaces into indented lines of at most WIDTH characters. */
export function wrap(text: string, indent: number): string[] {
  const lines: string[] = [];
  let line = "";
  for (const word of text.split(" ")) {
    if (line !== "" && indent + line.length + 1 + word.length > WIDTH) {
      lines.push(line);
      line = word;
    } else {
      line = line === "" ? word : `${line} ${word}`;
    }
  }
  return [...lines, line].map((each) => " ".repeat(indent) + each);
}

/** On a TTY, makes the invisible characters of a key visible. A pipe gets the key unchanged. */
export function displayKey({ screen }: Pick<Terminal, "screen">, key: string): string {
  return screen === undefined ? key : visible(key);
}

/**
 * Turns a `RaftallyError` into an explanation for the user. Rethrows any other error.
 * @param operation - what the command tried to do, as in `increment "visits"`.
 * @param advise - may return command-specific advice, which replaces the general advice.
 */
export function explain(
  command: string,
  operation: string,
  error: unknown,
  advise: (failure: RaftallyError) => string | undefined = () => undefined,
): Explanation {
  if (!(error instanceof RaftallyError)) throw error;
  const advice = advise(error);
  const explained = explainByType(command, printable(operation), error);
  return advice === undefined ? explained : { ...explained, try: advice };
}

function explainByType(command: string, operation: string, error: RaftallyError): Explanation {
  if (error instanceof OutcomeUnknown) {
    const { idempotencyKey: key } = error;
    return {
      what: `It is not known whether this ${key === undefined ? "was done" : "counted"}: ${operation}.`,
      why: error.message,
      try:
        key === undefined
          ? SEE_MEMBERS
          : `the same command again with --idempotency-key ${shellWord(key)}, which prevents it from being applied twice`,
      exitCode: EXIT.unknown,
    };
  }
  if (error instanceof Refused) {
    const isPeriod =
      error.code === "POLICY_CONFLICT" && /^(incr|set|expire|delete|confirm|allocate)$/.test(command);
    const usual =
      error.state === "recorded" ? "raftally events KEY shows what is recorded" : ADVICE[error.code];
    const forPeriod =
      command === "expire"
        ? "raftally policy update POLICY --expires DURATION, then raftally policy apply-expiry POLICY"
        : `an event in POST /v1/usage (negative for a refund), ${error.message.includes("with a measure") ? "" : "raftally policy reset, "}or raftally erase`;
    // The usual advice is for the commands that store a policy, and not for a call or a budget that does not suit it.
    const isCall = error.code === "POLICY_CONFLICT" && /^(limit|policy reset|budget .+)$/.test(command);
    const advice = isPeriod ? forPeriod : isCall ? undefined : usual;
    return {
      what: `The cluster refused to ${operation}; nothing has changed (${error.code}).`,
      why: error.message,
      try: waitAdvice(error) ?? advice ?? `raftally ${command} --help shows what is allowed`,
      exitCode: EXIT.failed,
    };
  }
  const todo = distrust(error.cause)?.todo;
  const advice = error.code === "UNREACHABLE" ? silenceAdvice(error) : ADVICE[error.code];
  return {
    what: `Could not ${operation}; nothing has changed (${error.code}).`,
    why: todo === undefined ? error.message : error.message.replace(`; ${todo}`, ""),
    try: todo ?? advice ?? "again in a moment",
    exitCode: EXIT.failed,
  };
}

function waitAdvice({ limit }: Refused): string | undefined {
  if (limit?.retryAfterMs === undefined) return undefined;
  const rest = limit.remaining === 0n ? "" : `; until then, ${limit.remaining} would still fit`;
  return `again in ${formatTimeSpan(limit.retryAfterMs + 999)}${rest}`;
}

/** Returns true if a node accepted a connection but did not respond. Such a node is busy or paused. */
export function hasTimedOut({ attempts }: Pick<RaftallyError, "attempts">): boolean {
  return attempts.some(({ result }) => result.startsWith("no answer in"));
}

export function silenceAdvice(failure: Pick<RaftallyError, "attempts">): string {
  if (!hasTimedOut(failure)) return ADVICE["UNREACHABLE"] ?? "";
  return (
    "a longer --timeout, because a node accepted the connection but is busy or paused; or add other nodes " +
    "of the cluster to --url"
  );
}

export function printExplanation(terminal: Terminal, { what, why, try: advice }: Explanation): void {
  terminal.error(what);
  terminal.error(`  why: ${printable(why)}`);
  terminal.error(`  try: ${advice}`);
}

const SEE_STATUS = "raftally status shows which nodes are up; a majority must be running";

const SEE_MEMBERS = "raftally member list shows the members and their progress";

const ADVICE: Readonly<Record<string, string>> = {
  COUNTER_NOT_FOUND: "raftally list shows the counters that exist",
  HOLD_NOT_FOUND: "raftally incr with --hold to create a new hold, if enough is still available",
  WRONG_TYPE: "another key, raftally delete to remove this one, or --skip-numbers for a sum",
  COUNTER_HAS_HOLDS: "--without-holds for a count of the items on a shelf, or --with-holds",
  HOLD_TOO_SMALL: "--by with the same sign as the hold, or raftally resize to hold more first",
  EXPIRY_PASSED: "a later timestamp, or a duration such as 15m",
  COUNTER_OVERFLOW: "a smaller amount, or another counter: values are signed 64-bit integers",
  REVISION_MISMATCH: "raftally get KEY --json shows the current value and revision",
  LIMIT_REACHED: "raftally get shows the current value",
  EVENT_TOO_LATE: "a longer --expires, which counts from the end of the period; a closed period stays closed",
  EVENT_CONFLICT:
    "raftally events KEY --event ID with the --per and --at of the original event; a new event needs a new ID",
  INVALID_KEY: `another key: ${KEY_RULE}`,
  IDEMPOTENCY_KEY_REUSED: "another --idempotency-key, or omit it to use a random key",
  UNREACHABLE: "raftally cluster to start a local cluster, or --url or RAFTALLY_URL to use a remote one",
  UNEXPECTED_ANSWER:
    "--url with the address of a Raftally node; a different service responded at this address",
  NO_LEADER: SEE_STATUS,
  READ_TIMEOUT: `${SEE_STATUS}; --consistency stale reads without a majority`,
  OVERLOADED: "again in a moment, or with a longer --timeout",
  PREFIX_IN_USE: "raftally list --prefix __db: shows the counters to rename or delete first",
  PLAN_NOT_FOUND: "raftally plan list shows the plans, and raftally policy apply creates them",
  POLICY_NOT_FOUND: "raftally policy list shows the policies, and raftally policy set creates one",
  POLICY_CONFLICT:
    "another name, or the settings that raftally policy show NAME prints; --adopt helps only a new policy over existing counters",
  TOKEN_EXISTS: "another name, or revoke the existing token first with raftally token revoke",
  TOKEN_NOT_FOUND: "raftally token list shows the existing tokens",
  WEBHOOK_EXISTS:
    "another --name, raftally webhook update for a new URL, or raftally webhook rotate for a new secret",
  WEBHOOK_NOT_FOUND: "raftally webhook list shows the webhooks",
  MEMBER_NOT_FOUND: SEE_MEMBERS,
  ID_USED: "another --id for the new node, because a cluster never reuses a node ID",
  ALREADY_CHANGING: `again when the other change has finished; ${SEE_MEMBERS}`,
  WOULD_LOSE_QUORUM: SEE_MEMBERS,
  NOT_CAUGHT_UP: `again in a moment; ${SEE_MEMBERS}`,
  INVALID_CHANGE: SEE_MEMBERS,
  TRANSFER_FAILED: `again in a moment, or to another voter; ${SEE_MEMBERS}`,
};

/** The configuration or data directory prevents a start. The message is one sentence. */
export class StartRefusal extends Error {
  override readonly name: string = "StartRefusal";
  /** 2 by default. */
  readonly exitCode?: number | undefined;
}
