import type { Caller } from "../connection/call.ts";
import type { HttpRequest } from "../connection/transport.ts";
import type { CallLimits } from "../encoding/checks.ts";
import type { Json } from "../encoding/json.ts";
import { object } from "../encoding/readers.ts";
import { ClockReset } from "../encoding/wire.ts";
import { CHANGE_ATTEMPT_MS } from "./operations.ts";

export function resetClock(caller: Caller, limits: CallLimits): Promise<ClockReset> {
  const request: HttpRequest = {
    method: "POST",
    path: "/v1/cluster/clock/reset",
    headers: { accept: "application/json" },
  };
  const decode = ({ json }: { readonly json: Json | undefined }): ClockReset =>
    object(ClockReset)(json, "answer");
  const effect = { kind: "change" } as const;
  return caller.run({ ...limits, request, effect, attemptTimeoutMs: CHANGE_ATTEMPT_MS, decode });
}
