/**
 * The matcher `toBeMessage`. Each test folder keeps the full texts of its messages in one snapshot, `messages.snap.json`,
 * and tests refer to them by name. After rewording a message, run vitest with `-u`.
 */

import { existsSync, mkdirSync, readFileSync, renameSync, rmdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { MatcherState } from "vitest";

export const SNAPSHOT = "messages.snap.json";

/** A part of a message that the test supplies. A regular expression stands for a part that varies between runs. */
type Value = string | number | bigint | RegExp;

declare module "vitest" {
  interface Matchers<R, T> {
    /**
     * Matches a string or an error whose text contains each of the values, and otherwise equals the snapshot of this
     * name. With `-u`, any text that contains the values matches, so do not use it to search a list or to poll.
     */
    toBeMessage(name: string, ...values: readonly Value[]): R;
  }
}

const TEMPORARY_FOLDER = new RegExp(`${RegExp.escape(tmpdir())}/[\\w.-]+`, "g");
const LOOPBACK_PORT = /(?<=127\.0\.0\.\d+:|localhost:)\d+/g;

/** Replaces the values by `{0}`, `{1}` and so on. Returns `undefined` if the text lacks one. */
function toTemplate(text: string, values: readonly Value[]): string | undefined {
  // Private-use characters mark the values, so that one value never matches the placeholder of another.
  let marked = text;
  for (const [at, value] of values.entries()) {
    const source = value instanceof RegExp ? value.source : `(?<!\\w)${RegExp.escape(String(value))}(?!\\w)`;
    const pattern = new RegExp(source);
    if (!pattern.test(marked)) return undefined;
    marked = marked.replace(pattern, String.fromCharCode(0xe000 + at));
  }
  return marked
    .replace(TEMPORARY_FOLDER, "{folder}")
    .replace(LOOPBACK_PORT, "{port}")
    .replace(/[\ue000-\ue0ff]/g, (mark) => `{${mark.charCodeAt(0) - 0xe000}}`);
}

/** A text of several lines is stored as a list of lines. */
type Snapshot = Record<string, string | string[]>;

function readSnapshot(file: string): Snapshot {
  return existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : {};
}

/** Test files of one folder run in several processes, so a directory serves as a lock. */
function record(file: string, name: string, template: string): void {
  const lock = `${file}.lock`;
  const deadline = Date.now() + 30_000;
  for (;;) {
    try {
      mkdirSync(lock);
      break;
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
  try {
    const snapshot = {
      ...readSnapshot(file),
      [name]: template.includes("\n") ? template.split("\n") : template,
    };
    const sorted = Object.entries(snapshot).sort(([a], [b]) => (a < b ? -1 : 1));
    writeFileSync(`${file}.new`, `${JSON.stringify(Object.fromEntries(sorted), undefined, 2)}\n`);
    renameSync(`${file}.new`, file);
  } finally {
    rmdirSync(lock);
  }
}

/** The messages that this process has recorded, by file and name. */
const recorded = new Set<string>();

export function toBeMessage(
  this: Pick<MatcherState, "testPath" | "isNot"> & { snapshotState?: { snapshotUpdateState: string } },
  received: unknown,
  name: string,
  ...values: readonly Value[]
): { pass: boolean; message: () => string; actual?: unknown; expected?: unknown } {
  const text = received instanceof Error ? received.message : received;
  const actual = typeof text === "string" ? toTemplate(text, values) : undefined;
  if (actual === undefined) {
    return {
      pass: false,
      message: () => `expected a message with ${values.join(", ")}, got ${String(text)}`,
    };
  }
  const file = join(dirname(this.testPath ?? ""), SNAPSHOT);
  // Only the first use of a name is recorded, so that two different messages cannot share a name.
  if (this.snapshotState?.snapshotUpdateState === "all" && !this.isNot && !recorded.has(file + name)) {
    recorded.add(file + name);
    record(file, name, actual);
  }
  const stored = readSnapshot(file)[name];
  if (stored === undefined)
    throw new Error(`${file} has no message "${name}"; run vitest with -u to record it`);
  const expected = [stored].flat().join("\n");
  return { pass: actual === expected, message: () => `expected the message "${name}"`, actual, expected };
}
