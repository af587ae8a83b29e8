import { withReason } from "../changes/reason.ts";
import type { Caller } from "../connection/call.ts";
import type { HttpRequest } from "../connection/transport.ts";
import { callLimits } from "../encoding/checks.ts";
import type { Json } from "../encoding/json.ts";
import { anyObject } from "../encoding/readers.ts";
import type { ChangeOptions } from "../types.ts";
import { CHANGE_ATTEMPT_MS } from "./operations.ts";

export function enableDatabases(caller: Caller, options: ChangeOptions): Promise<void> {
  const request: HttpRequest = {
    method: "PUT",
    path: "/v1/databases",
    headers: { accept: "application/json" },
  };
  const decode = ({ json }: { readonly json: Json | undefined }): void => void anyObject(json, "answer");
  const effect = { kind: "change" } as const;
  return caller.run({
    ...callLimits(options),
    request: withReason(request, options),
    effect,
    attemptTimeoutMs: CHANGE_ATTEMPT_MS,
    decode,
  });
}
