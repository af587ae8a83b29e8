/** The requests by which `raftally import` copies the strings and hashes of a Redis database. */

import type { Caller } from "../connection/call.ts";
import type { CallLimits } from "../encoding/checks.ts";
import { object } from "../encoding/readers.ts";
import * as wire from "../encoding/wire.ts";

export interface SmallValueCopy {
  readonly key: string;
  /** A string, or the names and values of a hash. Each character is one byte. */
  readonly value: string | readonly (readonly [name: string, value: string])[];
  readonly expires?: Date | undefined;
}

const ACCEPT = { accept: "application/json" };

export function copySmallValues(
  caller: Caller,
  limits: CallLimits,
  body: { readonly values: readonly SmallValueCopy[]; readonly dryRun: boolean },
): Promise<wire.SmallValuesCopied> {
  const headers = { ...ACCEPT, "content-type": "application/json" };
  return caller.run({
    ...limits,
    request: { method: "POST", path: "/v1/small-values", headers, body: JSON.stringify(body) },
    effect: { kind: body.dryRun ? "none" : "change" },
    decode: ({ json }) => object<wire.SmallValuesCopied>(wire.SmallValuesCopied)(json, "answer"),
  });
}

export function listSmallValues(
  caller: Caller,
  limits: CallLimits,
  { prefix, cursor }: { readonly prefix: string; readonly cursor?: string | undefined },
): Promise<wire.SmallValueKeys> {
  const query = new URLSearchParams({
    ...(prefix !== "" && { prefix }),
    ...(cursor !== undefined && { cursor }),
  });
  return caller.run({
    ...limits,
    request: { method: "GET", path: `/v1/small-values?${query}`, headers: ACCEPT },
    effect: { kind: "none" },
    decode: ({ json }) => object<wire.SmallValueKeys>(wire.SmallValueKeys)(json, "answer"),
  });
}
