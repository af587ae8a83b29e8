import type { ResponseBody } from "../../../node/schemas/index.ts";
import { describeSubject, type RebillRow } from "../../../node/service/index.ts";
import { isRebilled, type LeftOutReason, type RebillResult } from "../../../state-machine/index.ts";

const DETAILS: Readonly<Record<LeftOutReason, string>> = {
  closed: "The period is closed.",
  editedAfterEnd: "The max was edited after the period had ended.",
  reset: "The subject was reset in this period. The amount assumes one reset.",
  fragments: "A late change of plan has cut this period. The amount is an estimate.",
  ownChange: "The subject's own plan or override changed in this period.",
  blocked: "An override of 0 blocks the subject.",
  expiredGrant: "A grant might have paid before it expired.",
  voidedGrant: "A grant might have paid before it was voided.",
  manyGrants: "The subject has had too many grants.",
  laterPeriod: "A later period has needed the same credit.",
  maxOverage: "Checks would have refused some of this usage.",
};

const FORCE_HINTS: Readonly<Partial<Record<LeftOutReason, string>>> = {
  ownChange: "If that was a mistake, rebill the subject with force (--force).",
  voidedGrant: "If the grant was a mistake, rebill the subject with force (--force).",
};

/** Callers bill an amount as a manual line. A forced rebill would bill it again, so only a period without an amount gets a hint. */
function describeLeftOut({ reason, amount }: NonNullable<RebillResult["leftOut"]>): ResponseBody<"LeftOut"> {
  const hint = amount === 0n ? FORCE_HINTS[reason] : undefined;
  return { reason, detail: hint === undefined ? DETAILS[reason] : `${DETAILS[reason]} ${hint}`, amount };
}

export function describeRebilled(row: RebillRow): ResponseBody<"RebilledRow"> {
  const { fullSubject: subject, used, leftOut } = row;
  const divide = ({ granted, overage }: RebillResult["before"]) => ({
    included: used - granted - overage,
    granted,
    overage,
  });
  return {
    ...(subject === undefined ? describeSubject(row.named.subject) : { subject }),
    key: row.key,
    limit: row.max,
    held: row.held,
    before: divide(row.before),
    after: divide(row.after),
    changed: isRebilled(row),
    voided: row.voided || undefined,
    beyondMaxOverage: row.beyondMaxOverage || undefined,
    largerLimit: row.largerMax,
    leftOut: leftOut && describeLeftOut(leftOut),
  };
}
