/** Generated from src/api/routes and scripts/docs/client-endpoints.ts by `npm run docs`. Do not edit. */

import {
  AMOUNT,
  BODY_FLAG,
  COUNT,
  change,
  type Endpoint,
  EXPIRY_TIME,
  FLAG,
  OPT_OUT,
  QUERY_AMOUNT,
  RATE_LIMIT,
  read,
  STRINGS,
  step,
  TIME,
  write,
} from "./endpoint.ts";
import { BOOLEAN, NUMBER, STRING } from "./shape.ts";
import * as wire from "./wire.ts";

export const putPolicy: Endpoint<wire.Policy, "dryRun" | "adopt" | "force"> = /* @__PURE__ */ write(
  "PUT /v1/policies/:policy",
  wire.Policy,
  { query: { dryRun: FLAG }, body: { adopt: BOOLEAN, force: BODY_FLAG } },
);

export const patchPolicy: Endpoint<wire.Policy, "dryRun" | "force"> = /* @__PURE__ */ write(
  "PATCH /v1/policies/:policy",
  wire.Policy,
  { query: { dryRun: FLAG }, body: { force: BODY_FLAG } },
);

export const readPolicy: Endpoint<wire.Policy> = /* @__PURE__ */ read(
  "GET /v1/policies/:policy",
  wire.Policy,
);

export const listPolicies: Endpoint<wire.Policies> = /* @__PURE__ */ read("GET /v1/policies", wire.Policies);

export const deletePolicy: Endpoint<object, "dryRun"> = /* @__PURE__ */ write(
  "DELETE /v1/policies/:policy",
  {},
  { query: { dryRun: FLAG } },
);

export const applyPolicyExpiry: Endpoint<wire.AppliedExpiry, "dryRun"> = /* @__PURE__ */ step(
  "POST /v1/policies/:policy/apply-expiry",
  wire.AppliedExpiry,
  { query: { dryRun: FLAG } },
);

export const putOverride: Endpoint<wire.Override, "dryRun" | "newPeriod" | "deletedPer"> =
  /* @__PURE__ */ write("PUT /v1/policies/:policy/subjects/:subject", wire.Override, {
    query: { dryRun: FLAG },
    body: { newPeriod: BODY_FLAG, deletedPer: STRING },
  });

export const patchOverride: Endpoint<wire.Override, "dryRun" | "newPeriod"> = /* @__PURE__ */ write(
  "PATCH /v1/policies/:policy/subjects/:subject",
  wire.Override,
  { query: { dryRun: FLAG }, body: { newPeriod: BODY_FLAG } },
);

export const deleteOverride: Endpoint<object, "dryRun"> = /* @__PURE__ */ write(
  "DELETE /v1/policies/:policy/subjects/:subject",
  {},
  { query: { dryRun: FLAG } },
);

export const listOverrides: Endpoint<wire.Overrides, "limit"> = /* @__PURE__ */ read(
  "GET /v1/policies/:policy/subjects",
  wire.Overrides,
  { query: { limit: COUNT } },
);

export const listBlocked: Endpoint<wire.BlockedSubjects, "limit"> = /* @__PURE__ */ read(
  "GET /v1/policies/:policy/blocked",
  wire.BlockedSubjects,
  { isSlow: true, query: { limit: COUNT } },
);

export const readSubject: Endpoint<wire.SubjectUsage> = /* @__PURE__ */ read(
  "GET /v1/policies/:policy/subjects/:subject",
  wire.SubjectUsage,
);

export const resetSubject: Endpoint<wire.SubjectUsage> = /* @__PURE__ */ write(
  "POST /v1/policies/:policy/subjects/:subject/reset",
  wire.SubjectUsage,
);

export const readLimitActivity: Endpoint<wire.LimitActivity, "policy"> = /* @__PURE__ */ read(
  "GET /v1/limit/activity",
  wire.LimitActivity,
  { query: { policy: STRING } },
);

export const putPlan: Endpoint<wire.Plan, "dryRun"> = /* @__PURE__ */ write(
  "PUT /v1/plans/:plan",
  wire.Plan,
  { query: { dryRun: FLAG } },
);

export const readPlan: Endpoint<wire.Plan> = /* @__PURE__ */ read("GET /v1/plans/:plan", wire.Plan);

export const listPlans: Endpoint<wire.Plans> = /* @__PURE__ */ read("GET /v1/plans", wire.Plans);

export const deletePlan: Endpoint<object, "dryRun"> = /* @__PURE__ */ write(
  "DELETE /v1/plans/:plan",
  {},
  { query: { dryRun: FLAG } },
);

export const assignPlan: Endpoint<wire.Assignment, "dryRun" | "newPeriod" | "asOf"> = /* @__PURE__ */ write(
  "PATCH /v1/subjects/:subject",
  wire.Assignment,
  { shareable: "subject", query: { dryRun: FLAG }, body: { newPeriod: BOOLEAN, asOf: TIME } },
);

export const readSubjectLimits: Endpoint<wire.Subject, "limits"> = /* @__PURE__ */ read(
  "GET /v1/subjects/:subject",
  wire.Subject,
  { shareable: "subject", query: { limits: OPT_OUT } },
);

export const findSubjects: Endpoint<wire.FoundSubjects, "search" | "plan" | "limit"> = /* @__PURE__ */ read(
  "GET /v1/subjects",
  wire.FoundSubjects,
  { query: { search: STRING, plan: STRING, limit: COUNT } },
);

export const listRefusals: Endpoint<wire.SubjectRefusals> = /* @__PURE__ */ read(
  "GET /v1/subjects/:subject/refusals",
  wire.SubjectRefusals,
);

export const eraseSubject: Endpoint<wire.Erasure, "dryRun" | "force" | "invoicedTo"> = /* @__PURE__ */ step(
  "DELETE /v1/subjects/:subject",
  wire.Erasure,
  { query: { dryRun: FLAG, force: FLAG, invoicedTo: TIME } },
);

export const putGrant: Endpoint<wire.GrantChange, "amount" | "expires" | "asOf"> = /* @__PURE__ */ write(
  "PUT /v1/policies/:policy/subjects/:subject/grants/:grant",
  wire.GrantChange,
  { body: { amount: AMOUNT, expires: EXPIRY_TIME, asOf: TIME } },
);

export const listGrants: Endpoint<wire.Grants, "limit"> = /* @__PURE__ */ read(
  "GET /v1/policies/:policy/subjects/:subject/grants",
  wire.Grants,
  { query: { limit: COUNT } },
);

export const voidGrant: Endpoint<wire.GrantChange, "rebill" | "dryRun"> = /* @__PURE__ */ write(
  "DELETE /v1/policies/:policy/subjects/:subject/grants/:grant",
  wire.GrantChange,
  { query: { rebill: FLAG, dryRun: FLAG } },
);

export const putBudget: Endpoint<wire.BudgetChange, "dryRun" | "max"> = /* @__PURE__ */ write(
  "PUT /v1/policies/:policy/subjects/:subject/budgets/:budget",
  wire.BudgetChange,
  { query: { dryRun: FLAG }, body: { max: AMOUNT } },
);

export const deleteBudget: Endpoint<object, "dryRun"> = /* @__PURE__ */ write(
  "DELETE /v1/policies/:policy/subjects/:subject/budgets/:budget",
  {},
  { query: { dryRun: FLAG } },
);

export const listBudgets: Endpoint<wire.Budgets, "limit" | "name"> = /* @__PURE__ */ read(
  "GET /v1/policies/:policy/subjects/:subject/budgets",
  wire.Budgets,
  { query: { limit: COUNT, name: STRING } },
);

export const listPolicyBudgets: Endpoint<wire.PolicyBudgets, "limit"> = /* @__PURE__ */ read(
  "GET /v1/policies/:policy/budgets",
  wire.PolicyBudgets,
  { query: { limit: COUNT } },
);

export const rebillSubject: Endpoint<wire.RebilledRow, "at" | "force" | "dryRun"> = /* @__PURE__ */ step(
  "POST /v1/policies/:policy/subjects/:subject/rebill",
  wire.RebilledRow,
  { query: { at: TIME, force: FLAG, dryRun: FLAG } },
);

export const rebillPolicy: Endpoint<wire.RebilledPage, "plan" | "at" | "dryRun"> = /* @__PURE__ */ step(
  "POST /v1/policies/:policy/rebill",
  wire.RebilledPage,
  { query: { plan: STRING, at: TIME, dryRun: FLAG } },
);

export const readWriteOff: Endpoint<wire.WriteOff, "max" | "plan" | "subject"> = /* @__PURE__ */ step(
  "GET /v1/policies/:policy/write-off",
  wire.WriteOff,
  { query: { max: QUERY_AMOUNT, plan: STRING, subject: STRING } },
);

export const listNotices: Endpoint<wire.Notices, "limit"> = /* @__PURE__ */ read(
  "GET /v1/notices",
  wire.Notices,
  { query: { limit: COUNT } },
);

export const listChanges: Endpoint<wire.ChangeRecords, "subject" | "policy" | "limit" | "kind"> =
  /* @__PURE__ */ read("GET /v1/changes", wire.ChangeRecords, {
    query: { subject: STRING, policy: STRING, limit: COUNT, kind: STRINGS },
  });

export const listWebhooks: Endpoint<wire.Webhooks> = /* @__PURE__ */ read("GET /v1/webhooks", wire.Webhooks);

export const addWebhook: Endpoint<wire.WebhookSecret, "name" | "groupBy" | "from" | "concurrency"> =
  /* @__PURE__ */ change("POST /v1/webhooks", wire.WebhookSecret, {
    body: { name: STRING, groupBy: STRING, from: EXPIRY_TIME, concurrency: NUMBER },
  });

export const rotateWebhookSecret: Endpoint<wire.WebhookSecret> = /* @__PURE__ */ change(
  "POST /v1/webhooks/:name/rotate",
  wire.WebhookSecret,
);

export const updateWebhook: Endpoint<wire.Webhook, "url" | "concurrency" | "groupBy"> =
  /* @__PURE__ */ change("PATCH /v1/webhooks/:name", wire.Webhook, {
    body: { url: STRING, concurrency: NUMBER, groupBy: STRING },
  });

export const retryWebhook: Endpoint<wire.Webhook> = /* @__PURE__ */ change(
  "POST /v1/webhooks/:name/retry",
  wire.Webhook,
);

export const removeWebhook: Endpoint<wire.WebhookRemoved> = /* @__PURE__ */ change(
  "DELETE /v1/webhooks/:name",
  wire.WebhookRemoved,
);

export const readCluster: Endpoint<wire.NodeStatus, "node"> = /* @__PURE__ */ read(
  "GET /v1/cluster",
  wire.NodeStatus,
  { query: { node: STRING } },
);

export const listMembers: Endpoint<wire.Members, "from"> = /* @__PURE__ */ read(
  "GET /v1/cluster/members",
  wire.Members,
  { query: { from: STRING } },
);

export const addMember: Endpoint<object, "dryRun" | "id" | "incarnation" | "peer" | "api"> =
  /* @__PURE__ */ change(
    "POST /v1/cluster/members",
    {},
    { query: { dryRun: FLAG }, body: { id: STRING, incarnation: STRING, peer: STRING, api: STRING } },
  );

export const promoteMember: Endpoint<object, "dryRun"> = /* @__PURE__ */ change(
  "POST /v1/cluster/members/:id/promote",
  {},
  { query: { dryRun: FLAG } },
);

export const removeMember: Endpoint<object, "dryRun"> = /* @__PURE__ */ change(
  "DELETE /v1/cluster/members/:id",
  {},
  { query: { dryRun: FLAG } },
);

export const replaceMember: Endpoint<object, "dryRun" | "by"> = /* @__PURE__ */ change(
  "POST /v1/cluster/members/:id/replace",
  {},
  { query: { dryRun: FLAG }, body: { by: STRING } },
);

export const moveMember: Endpoint<object, "dryRun" | "peer" | "api"> = /* @__PURE__ */ change(
  "PATCH /v1/cluster/members/:id",
  {},
  { query: { dryRun: FLAG }, body: { peer: STRING, api: STRING } },
);

export const transferLeadership: Endpoint<wire.Transferred, "to" | "from"> = /* @__PURE__ */ change(
  "POST /v1/cluster/transfer",
  wire.Transferred,
  { body: { to: STRING, from: STRING } },
);

export const resetClock: Endpoint<wire.ClockReset> = /* @__PURE__ */ change(
  "POST /v1/cluster/clock/reset",
  wire.ClockReset,
);

export const enableDatabases: Endpoint<object> = /* @__PURE__ */ change("PUT /v1/databases", {});

export const listTokens: Endpoint<object> = /* @__PURE__ */ read("GET /v1/tokens", {});

export const createToken: Endpoint<object, "expires" | "tenant" | "rateLimit"> = /* @__PURE__ */ change(
  "POST /v1/tokens",
  {},
  { body: { expires: EXPIRY_TIME, tenant: STRING, rateLimit: RATE_LIMIT } },
);

export const revokeToken: Endpoint<object> = /* @__PURE__ */ change("DELETE /v1/tokens/:name", {});

export const setAccess: Endpoint<object> = /* @__PURE__ */ change("PUT /v1/access", {});
