import type { HttpRequest } from "./attempt.ts";
import type { Caller } from "./call.ts";
import type { CallLimits } from "./checks.ts";
import type { Json } from "./json.ts";
import { CHANGE_ATTEMPT_MS } from "./operations.ts";
import { object } from "./readers.ts";
import { ClockReset } from "./wire.ts";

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
