/** The messages of `/v1/backup/log`, with which `raftally backup --every` copies the log. The API reference has their fields. */

import { tryParse } from "../encoding/json.ts";
import { lenient, list, number, object, oneOf, string } from "../encoding/readers.ts";

export interface LogReport {
  readonly copiedUntil: number;
  readonly shippedUntil?: number | undefined;
  readonly selfTestMs?: number | undefined;
  readonly selfTestFailed?: boolean | undefined;
}

export type LogQuery = {
  readonly [Name in "after" | "chain" | "copiedUntil" | "shippedUntil"]?: number | undefined;
};

export interface LogPage {
  readonly status: "ok" | "behind" | "gone" | "differs";
  readonly clusterId: string;
  readonly incarnations: readonly string[];
  readonly skipped: number;
  readonly applied: number;
  readonly index: number;
  readonly chain: number;
  readonly digest: number;
  readonly time: number;
  readonly entries: Uint8Array;
}

const NEWLINE = 10;

/** Returns undefined if the bytes do not begin with a page's line of JSON. */
export function decodeLogPage(bytes: Uint8Array): LogPage | undefined {
  const readHead = object<Omit<LogPage, "entries">>({
    status: oneOf("ok", "behind", "gone", "differs"),
    clusterId: string,
    incarnations: list(string),
    skipped: number,
    applied: number,
    index: number,
    chain: number,
    digest: number,
    time: number,
  });
  const length = bytes.indexOf(NEWLINE) + 1;
  const head = lenient(readHead)(
    tryParse(new TextDecoder().decode(bytes.subarray(0, length))),
    "the response",
  );
  return head && { ...head, entries: bytes.subarray(length) };
}
