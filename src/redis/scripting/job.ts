/** The contents of a `ScriptJob`: the request that a connection sends to the Lua engine, and the engine's response. */

import type { Caller } from "../../node/access/index.ts";
import type { Protocol } from "../replies.ts";

/** All strings but those of `caller` are latin1 strings. */
export interface ScriptRequest {
  /** The text of each script, by its SHA-1. */
  readonly sources: Readonly<Record<string, string>>;
  readonly calls: readonly ScriptCall[];
  readonly protocol: Protocol;
  readonly database: number;
  /** The client, if its permissions are restricted. */
  readonly caller?: Pick<Caller, "permissions" | "token"> | undefined;
}

export interface ScriptCall {
  readonly sha: string;
  /** `KEYS` and `ARGV`, as the client sent them. */
  readonly keys: readonly string[];
  readonly args: readonly string[];
  /** Set for `EVAL_RO` and `EVALSHA_RO`. */
  readonly isReadOnly?: true;
  /** Set for `SCRIPT LOAD`: the script is compiled but not run. The reply is the compile error, or any other reply on success. */
  readonly isCompileOnly?: true;
}

export interface ScriptResponse {
  /** The encoded replies to the first calls, at least one. The other calls have not run, and must be submitted again. */
  readonly replies: readonly string[];
  /** The errors that occurred, including those that a script caught with `pcall`. */
  readonly failures?: readonly ScriptFailure[];
  /** Set if the engine deferred other jobs of the round for lack of time. */
  readonly isEngineBusy?: true;
}

export type ScriptFailure =
  /** The script did not compile, raised an error, or exceeded its budget. */
  | { readonly kind: "compile" | "runtime" | "budget" }
  /** A command inside the script was refused with this error. */
  | { readonly kind: "command"; readonly name: string; readonly error: string };

/** Encodes a request or a response as a latin1 string. */
export function encodeJob(value: ScriptRequest | ScriptResponse): string {
  const json = JSON.stringify(value);
  return json.replace(/[\u0100-\uffff]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

export function decodeJob<T extends ScriptRequest | ScriptResponse>(text: string): T {
  return JSON.parse(text) as T;
}
