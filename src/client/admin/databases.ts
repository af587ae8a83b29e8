import type { Caller } from "../connection/call.ts";
import type { HttpRequest } from "../connection/transport.ts";
import type { CallLimits } from "../encoding/checks.ts";
import type { Json } from "../encoding/json.ts";
import { anyObject } from "../encoding/readers.ts";
import { CHANGE_ATTEMPT_MS } from "./operations.ts";

export function enableDatabases(caller: Caller, limits: CallLimits): Promise<void> {
  const request: HttpRequest = {
    method: "PUT",
    path: "/v1/databases",
    headers: { accept: "application/json" },
  };
  const decode = ({ json }: { readonly json: Json | undefined }): void => void anyObject(json, "answer");
  const effect = { kind: "change" } as const;
  return caller.run({ ...limits, request, effect, attemptTimeoutMs: CHANGE_ATTEMPT_MS, decode });
}
