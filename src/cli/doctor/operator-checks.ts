/** The checks of `raftally doctor` that read what only operators may read. Other callers get no findings. */

import { countOf, formatTimeSpan, isTokenExpiryReported } from "../../base/index.ts";
import { type Finding, judgeAnonymous, judgeTokenExpiry, type NodePoll } from "../../client/doctor/index.ts";
import { RaftallyClient, RaftallyError, type TokenView, type Webhook } from "../../client/index.ts";

/** A webhook that lags less than this is only a note. The alert RaftallyWebhookBehind has the same threshold. */
const LAG_MS_MAX = 900_000;

export async function operatorFindings(
  polls: readonly NodePoll[],
  timeoutMs: number,
  token: string | undefined,
): Promise<readonly Finding[]> {
  if (token === undefined || !polls.some(({ status }) => status?.role === "leader")) return [];
  const urls = new Set(polls.filter(({ status }) => status?.state === "running").map(({ url }) => url));
  const client = new RaftallyClient({ urls: [...urls], token, timeoutMs });
  const ignoreRefusal = (error: unknown): Finding[] => {
    if (error instanceof RaftallyError) return [];
    throw error;
  };
  const isRequired = polls.some(({ status }) => status?.accessRequired === true);
  const findings = await Promise.all([
    client
      .tokens()
      .then(
        ({ anyone, tokens }) => [
          ...(isRequired ? judgeAnonymous(anyone) : []),
          ...tokens.flatMap(judgeToken),
        ],
        ignoreRefusal,
      ),
    client.webhooks.list().then((webhooks) => webhooks.flatMap(judgeWebhook), ignoreRefusal),
  ]);
  return findings.flat();
}

function judgeToken({ name, created, expiresAt }: TokenView): readonly Finding[] {
  if (expiresAt === undefined) return [];
  const [expiresMs, nowMs] = [Date.parse(expiresAt), Date.now()];
  const isReported = isTokenExpiryReported(Date.parse(created), expiresMs, nowMs);
  return isReported ? judgeTokenExpiry(expiresMs - nowMs, name) : [];
}

function judgeWebhook({ name, state, lagMs, parked, lastError, lastErrorAt }: Webhook): Finding[] {
  if (state === "active" && lagMs < LAG_MS_MAX) return [];
  const error = lastError === undefined ? "" : ` Its last error was ${lastError}, at ${lastErrorAt}.`;
  const isPaused = state === "paused";
  return [
    {
      code: "webhook-behind",
      severity: isPaused ? "fault" : lagMs < LAG_MS_MAX ? "note" : "warning",
      about: name,
      what: `The webhook ${name} is ${isPaused ? `${state}, ` : ""}${formatTimeSpan(lagMs)} behind, and has ${countOf(parked, "parked message")}.${error}`,
      todo: `Fix the receiver. Delivery then continues by itself, or at once after raftally webhook retry ${name}.`,
      section: "When the receiver fails",
    },
  ];
}
