/** Reads a web server's log in Apache's common or combined format. */

import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";

/** The parts of a request that this example counts. */
export interface Request {
  /** The client's address, or its host name if the server looked it up. */
  readonly visitor: string;
  /** The request target without its query. */
  readonly path: string;
  /** Three digits. */
  readonly status: string;
  /** In the server's local time, as `2015-05-17T10`. */
  readonly hour: string;
  /** The length of the response body; 0 where the log has `-`. */
  readonly bytes: number;
}

const LOG = fileURLToPath(new URL("access.log.gz", import.meta.url));

/** The lines of `access.log.gz`, decoded as Latin-1, so that lines with invalid UTF-8 lose nothing. */
export function readLog(): readonly string[] {
  return gunzipSync(readFileSync(LOG)).toString("latin1").trimEnd().split("\n");
}

/**
 * The fields that both formats begin with: host, identity, user, time, request line, status, bytes. The referrer and
 * the user agent of the combined format are ignored, because one line of the real log is truncated there.
 */
const LINE =
  /^(\S+) \S+ .+? \[(\d{2})\/([A-Z][a-z]{2})\/(\d{4}):(\d{2}):\d{2}:\d{2} [+-]\d{4}\] "\S+ ((?:[^"\\ ]|\\.)+) HTTP\/[\d.]+" (\d{3}) (\d{1,15}|-)(?: |$)/;

const MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/** Parses a line. Undefined if it is in neither format or is not an HTTP request. */
export function parseLine(line: string): Request | undefined {
  const [, visitor, day, month = "", year, hour, target, status, bytes] = LINE.exec(line) ?? [];
  const at = MONTHS.indexOf(month) + 1;
  if (visitor === undefined || target === undefined || status === undefined || at === 0) return undefined;
  const [path = target] = target.split("?");
  return {
    visitor,
    path,
    status,
    hour: `${year}-${String(at).padStart(2, "0")}-${day}T${hour}`,
    bytes: bytes === "-" ? 0 : Number(bytes),
  };
}
