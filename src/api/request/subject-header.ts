/** Takes the subject of a limit check from a header that a gateway has set or passed on. */

import { isUtf8 } from "node:buffer";
import { createHash } from "node:crypto";
import { withoutPort } from "../../base/index.ts";
import type { Call } from "../http/call.ts";
import { ProblemError } from "../http/problem.ts";

export const HEADER_NAME: RegExp = /^[A-Za-z0-9][\w-]{0,99}$/;
/** All requests without the header share this subject, so that omitting the header does not avoid the limit. */
const NO_SUBJECT = "-";
/** Matches the names of headers whose values must not appear in keys, backups or the dashboard. */
const CREDENTIAL = /authorization|auth$|cookie|credential|jwt|key|password|secret|session|token/;
const ENDS_AS_CREDENTIAL = new RegExp(`(?:${CREDENTIAL.source})s?$`);
const AUTHORIZATION_SCHEME = /^\S+\s+/;

/**
 * Whether the name shows that the header is a secret. Undefined for a name such as `x-key-id` or `x-session-id`, which may be one.
 * @param name - must be in lower case.
 */
export function isSecretHeader(name: string): boolean | undefined {
  if (!CREDENTIAL.test(name)) return false;
  return ENDS_AS_CREDENTIAL.test(name) ? true : undefined;
}

/** Returns the subject, not escaped. See {@link parseHeaderValue}. */
export function parseSubjectHeader(call: Call, name: string, isSecret: boolean): string {
  return parseHeaderValue(call, name, isSecret || CREDENTIAL.test(name)) ?? NO_SUBJECT;
}

/**
 * Returns undefined if the header is missing or empty.
 * @param name - must be in lower case.
 * @param isSecret - hashes the value.
 * @throws {ProblemError} MALFORMED_REQUEST if the header is repeated.
 */
export function parseHeaderValue(call: Call, name: string, isSecret: boolean): string | undefined {
  // Node decodes the bytes of a header as Latin-1.
  const bytes = Buffer.from(identifyingPart(call, name), "latin1");
  if (bytes.length === 0) return undefined;
  if (isSecret) return hashHeader(bytes);
  return bytes.toString(isUtf8(bytes) ? "utf8" : "latin1");
}

export function hashHeader(value: Buffer | string): string {
  return createHash("sha256").update(value).digest("hex");
}

/** Drops the parts of a header that an end user could vary to get a fresh quota for the same identity. */
function identifyingPart(call: Call, name: string): string {
  const value = call.header(name) ?? "";
  // Each proxy appends an address, so only the last address is not the end user's own claim.
  if (name === "x-forwarded-for") return withoutPort(value.slice(value.lastIndexOf(",") + 1).trim());
  // The application might read any of the values, even that of a key whose limit is used up.
  if (call.isRepeated(name)) throw new ProblemError("MALFORMED_REQUEST", `the header ${name} is repeated`);
  return name.endsWith("authorization") ? value.replace(AUTHORIZATION_SCHEME, "") : value;
}
