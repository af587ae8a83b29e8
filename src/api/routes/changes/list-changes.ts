import { z } from "zod";
import { CHANGE_KINDS, type ChangeKind, DAY_MS, PAGE_MAX } from "../../../base/index.ts";
import type { Need } from "../../../node/access/index.ts";
import type { ResponseBody } from "../../../node/schemas/index.ts";
import { escapeSubject, type NodeService } from "../../../node/service/index.ts";
import {
  CHANGE_KEPT_MS,
  type ChangeRecordsQuery,
  decodeChangedValue,
  type ListedChange,
  withNetwork,
} from "../../../state-machine/index.ts";
import type { Call } from "../../http/call.ts";
import { choice, query, wholeNumber } from "../../request/query.ts";
import { route } from "../../route.ts";
import { LINEARIZABLE, readAsCaller, readState } from "../../steps/read.ts";
import { exactJson } from "../../steps/response-bodies.ts";
import { listingNeeds, mayInspect, RULE_ERRORS } from "../../steps/rules.ts";
import { jsonContent } from "../content.ts";
import { uncached } from "../respond.ts";
import { describeChange } from "./change-body.ts";

const PAGE_DEFAULT = 100;
/** One read occupies the apply thread for about 2 ms. */
const RECORDS_PER_READ_MAX = 200;
/** A request whose filter matches few records stops after examining this many. */
const EXAMINED_MAX = 2_000;

const OPERATOR_KINDS: readonly ChangeKind[] = ["token", "access", "webhook", "databases", "resume"];
/** Changes of policies and plans alter the limits of many subjects, so a subject's history includes them. */
const SHARED_KINDS: readonly ChangeKind[] = ["policy", "plan"];
/** No record of these kinds has a subject, so their indexes are complete. */
const INDEXED_KINDS: readonly ChangeKind[] = [...SHARED_KINDS, ...OPERATOR_KINDS, "appliedExpiry"];

function isOperator({ authorization }: Call): boolean {
  return authorization?.caller.isOperator === true;
}

/** A token for one subject's prefix may be that customer's own, and must not show the staff's names and reasons. */
function isVisible(call: Call, { kind, policies }: ListedChange): boolean {
  if (OPERATOR_KINDS.includes(kind)) return isOperator(call);
  return policies.length === 0
    ? mayInspect(call, "")
    : policies.every((name) => mayInspect(call, `${name}:`));
}

function chooseIndexes(
  subject: string | undefined,
  kinds: readonly ChangeKind[],
): ChangeRecordsQuery["among"] {
  if (subject === undefined)
    return kinds.length > 0 && kinds.every((kind) => INDEXED_KINDS.includes(kind))
      ? { subjects: [], kinds }
      : undefined;
  const escaped = escapeSubject(subject);
  // A policy for IP addresses stores its changes under the address's network.
  const network = withNetwork({ subjects: "ip" }, { subject: escaped }).subject;
  const shared = SHARED_KINDS.filter((kind) => kinds.length === 0 || kinds.includes(kind));
  return { subjects: [escaped, network], kinds: shared };
}

/** @returns `next` unless the search has reached the oldest record. */
async function findRecords(
  call: Call,
  service: NodeService,
  { among, beforeSerial, limit }: Omit<ChangeRecordsQuery, "kind">,
  isWanted: (record: ListedChange) => boolean,
): Promise<{ readonly found: readonly ListedChange[]; readonly next?: number | undefined }> {
  const operates: Need[] = isOperator(call) ? [{ permission: "operate", start: undefined }] : [];
  const options = { ...LINEARIZABLE, needs: () => [...listingNeeds(call), ...operates] };
  const found: ListedChange[] = [];
  let next = beforeSerial;
  for (let examined = 0; examined < EXAMINED_MAX;) {
    // One more record shows whether there is a next page.
    const size = examined === 0 ? Math.min(limit + 1, RECORDS_PER_READ_MAX) : RECORDS_PER_READ_MAX;
    const wanted = { kind: "changeRecords", among, beforeSerial: next, limit: size } as const;
    const { records } = (await readAsCaller(call, service, wanted, options)).answer;
    for (const record of records) {
      if (found.length === limit) return { found, next };
      if (isWanted(record)) found.push(record);
      next = record.serial;
    }
    if (records.length < size) return { found };
    examined += size;
  }
  return { found, next };
}

/**
 * Returns the plans that a subject has had or scheduled while the records were kept. Returns undefined if the subject has too many
 * records to tell.
 */
async function findOwnPlans(
  call: Call,
  service: NodeService,
  subject: string,
): Promise<ReadonlySet<string | undefined> | undefined> {
  const escaped = escapeSubject(subject);
  const { answer } = await readState(service, { kind: "plans", names: [], subject: escaped }, LINEARIZABLE);
  const search = { among: { subjects: [escaped], kinds: [] }, limit: EXAMINED_MAX };
  const { found, next } = await findRecords(call, service, search, ({ kind }) => kind === "assignment");
  if (next !== undefined) return undefined;
  const recorded = found
    .flatMap(({ before, after }) => [before, after])
    .filter((value) => value !== undefined)
    .map((value) => decodeChangedValue("assignment", value));
  return new Set([answer.assignment, ...recorded].flatMap((one) => [one.plan, one.next?.plan]));
}

const EXAMPLE = {
  id: 8,
  at: "2026-12-24T08:00:01.330Z",
  by: "ann",
  reason: "ticket 7",
  kind: "override",
  policies: ["tokens"],
  subject: "acme",
  before: { max: 500 },
  after: { max: 600 },
};

export const listChanges = route({
  method: "GET",
  path: "/v1/changes",
  permission: "changes",
  shed: "never",
  id: "listChanges",
  tag: "Limiting",
  summary: "List who changed what, and when",
  description:
    `Lists the changes of the last ${CHANGE_KEPT_MS / DAY_MS} days, newest first. Continue until a page has no \`next\`, even ` +
    "after a short or empty page. `before` is null for a creation, and `after` for a deletion.\n\n" +
    "The caller's permissions must cover the prefix `POLICY:` of each policy in a change, or all keys if it has none. The changes " +
    "of tokens, access, webhooks and databases, and `resume`, need `operate`.",
  help: "?subject=&kind=&policy=&cursor=",
  query: query({
    subject: z.string().optional().meta({
      description: "Only this subject's changes, those of policies, and those of the plans that it has had.",
    }),
    kind: z
      .array(choice(CHANGE_KINDS, `one of ${CHANGE_KINDS.join(", ")}`))
      .optional()
      .meta({ description: "Only changes of this kind. Repeat it for several kinds." }),
    policy: z.string().optional().meta({ description: "Only changes that concern this policy." }),
    limit: wholeNumber(1, PAGE_MAX)
      .default(PAGE_DEFAULT)
      .meta({ example: PAGE_DEFAULT, description: "The maximum number of changes in the page." }),
    cursor: wholeNumber(1, Number.MAX_SAFE_INTEGER, "must be the `next` of a page of changes")
      .optional()
      .meta({ type: "string", description: "The `next` of the previous page." }),
  }),
  responses: {
    200: {
      description: "One page of changes.",
      content: jsonContent("ChangeRecords", { one: { changes: [EXAMPLE], next: "8" } }),
    },
  },
  errors: RULE_ERRORS,
  curl: { target: "/v1/changes?subject=acme" },
  async handle({ call, query: { subject, kind: kinds = [], policy, limit, cursor } }, { service }) {
    const plans = subject === undefined ? undefined : await findOwnPlans(call, service, subject);
    const isWanted = (record: ListedChange): boolean =>
      (record.kind !== "plan" || plans === undefined || plans.has(record.name)) &&
      (kinds.length === 0 || kinds.includes(record.kind)) &&
      (policy === undefined || record.policies.includes(policy)) &&
      isVisible(call, record);
    const search = { among: chooseIndexes(subject, kinds), beforeSerial: cursor, limit };
    const { found, next } = await findRecords(call, service, search, isWanted);
    const body = { changes: found.map(describeChange), next: next?.toString() };
    return uncached(call, exactJson(body satisfies ResponseBody<"ChangeRecords">));
  },
});
