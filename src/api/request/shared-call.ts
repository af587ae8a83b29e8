/** One call of `POST /v1/calls`, which a route reads as if it were a request of its own. */

import { z } from "zod";
import { type ApiContext, Call } from "../http/call.ts";
import { check } from "./body.ts";
import { printJson } from "./json.ts";

const callHeaders = z.strictObject({
  "idempotency-key": z.string().optional(),
  "raftally-session": z.string().optional(),
  "raftally-retry": z.string().optional(),
});

export const sharedCall = z.strictObject({
  path: z
    .string()
    .describe("`/v1/limit`, `/v1/usage` or `/v1/counters/{key}/increment`, with the key percent-encoded"),
  headers: callHeaders.describe("The call's own headers, with their names in lower case").optional(),
  body: z.unknown().meta({ type: "object", description: "The body that the call's route takes" }).optional(),
});

const CALL_HEADERS: readonly string[] = Object.keys(callHeaders.shape);

export class SharedCall extends Call {
  override readonly target: string;
  override readonly bodyText: string | undefined;
  readonly #outer: Call;
  readonly #headers: Readonly<Record<string, string | undefined>> | undefined;

  /** @throws {ProblemError} INVALID_BODY. */
  constructor(context: ApiContext, outer: Call, item: unknown) {
    super(context);
    const { path, headers, body } = check(sharedCall, item);
    this.target = path;
    this.bodyText = body === undefined ? undefined : printJson(body);
    this.#outer = outer;
    this.#headers = headers;
  }

  override header(name: string): string | undefined {
    if (name === "accept") return undefined;
    return CALL_HEADERS.includes(name) ? this.#headers?.[name] : super.header(name);
  }

  override requestId(): string {
    return this.#outer.requestId();
  }

  override announcesBody(): boolean {
    return this.bodyText !== undefined;
  }

  override get bytesRead(): Buffer {
    return Buffer.from(this.bodyText ?? "");
  }
}
