import { DAY_MS, formatTimeSpan, isTokenExpiryReported } from "../../base/index.ts";
import type { TokenView } from "../index.ts";
import type { Finding } from "./finding.ts";

/** The alert RaftallyTokenExpires has the same threshold. */
const LEFT_MS_MIN = 14 * DAY_MS;

export function judgeToken({ name, created, expiresAt }: TokenView): readonly Finding[] {
  if (expiresAt === undefined) return [];
  const expiresMs = Date.parse(expiresAt);
  const nowMs = Date.now();
  const isReported = isTokenExpiryReported(Date.parse(created), expiresMs, nowMs);
  return isReported ? judgeTokenExpiry(expiresMs - nowMs, name) : [];
}

/** @param name - missing if the expiry comes from the metrics, which name no token. */
export function judgeTokenExpiry(leftMs: number | undefined, name?: string): readonly Finding[] {
  if (leftMs === undefined || leftMs >= LEFT_MS_MIN) return [];
  const when = leftMs > 0 ? `expires in ${formatTimeSpan(leftMs)}` : `expired ${formatTimeSpan(-leftMs)} ago`;
  return [
    {
      code: "token-expires",
      severity: "note",
      about: name ?? "the cluster",
      what: `${name === undefined ? "An API token" : `The API token ${name}`} ${when}.`,
      todo: "Give its clients a new token, and then revoke the old one. raftally token list shows each token's expiry and last use.",
      section: "Rotate a token",
    },
  ];
}
