import type { RouteDeclaration } from "../route.ts";
import { assignPlan } from "./assign-plan.ts";
import { BACKUP_ROUTES } from "./backup.ts";
import { hitBadge } from "./badge.ts";
import { writeBatch } from "./batch.ts";
import { runCalls } from "./calls.ts";
import { resetClock } from "./clock.ts";
import { CLUSTER_ROUTES } from "./cluster.ts";
import { COMPAT_ROUTES } from "./compat.ts";
import { DASHBOARD_ROUTES } from "./dashboard.ts";
import { enableDatabases } from "./databases.ts";
import { DOCS_ROUTES } from "./docs.ts";
import { watchCluster } from "./events.ts";
import { gateRequest } from "./forward-auth.ts";
import { GRANT_ROUTES } from "./grants.ts";
import { HEALTH_ROUTES } from "./health.ts";
import { HISTORY_ROUTES } from "./history.ts";
import { incrementCounter } from "./increment.ts";
import { checkLimit } from "./limit.ts";
import { readLimitActivity } from "./limit-activity.ts";
import { listHolds } from "./list-holds.ts";
import { listUsage } from "./list-usage.ts";
import { readMetrics } from "./metrics.ts";
import { listNotices } from "./notices.ts";
import { carryOutOperation } from "./operations.ts";
import { readPermissions } from "./permissions.ts";
import { PLAN_ROUTES } from "./plans.ts";
import { POLICY_ROUTES } from "./policies.ts";
import { READ_ROUTES } from "./reads.ts";
import { recordUsage } from "./record-usage.ts";
import { openSession } from "./sessions.ts";
import { SMALL_VALUE_ROUTES } from "./small-values.ts";
import { listEvents } from "./statement.ts";
import { readSubjectLimits } from "./subject-limits.ts";
import { findSubjects, listRefusals } from "./subject-lookup.ts";
import { SUBJECT_ROUTES } from "./subjects.ts";
import { TOKEN_ROUTES } from "./tokens.ts";
import { watchCounters } from "./watch.ts";
import { WRITE_ROUTES } from "./writes.ts";

/** The reference and the help list the routes in this order. */
export const ROUTES: readonly RouteDeclaration[] = [
  incrementCounter,
  ...WRITE_ROUTES,
  writeBatch,
  runCalls,
  openSession,
  carryOutOperation,
  checkLimit,
  gateRequest,
  ...POLICY_ROUTES,
  ...SUBJECT_ROUTES,
  ...PLAN_ROUTES,
  assignPlan,
  readSubjectLimits,
  findSubjects,
  listRefusals,
  readLimitActivity,
  recordUsage,
  listUsage,
  ...GRANT_ROUTES,
  listNotices,
  ...READ_ROUTES,
  listHolds,
  listEvents,
  ...HISTORY_ROUTES,
  watchCounters,
  ...CLUSTER_ROUTES,
  watchCluster,
  resetClock,
  enableDatabases,
  ...SMALL_VALUE_ROUTES,
  ...BACKUP_ROUTES,
  ...TOKEN_ROUTES,
  readPermissions,
  hitBadge,
  ...COMPAT_ROUTES,
  readMetrics,
  ...HEALTH_ROUTES,
  ...DASHBOARD_ROUTES,
  ...DOCS_ROUTES,
];
