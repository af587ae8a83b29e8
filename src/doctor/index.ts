/**
 * The checks of a running cluster, shared by `raftally doctor` and the dashboard. This folder also runs in a browser, so
 * the checks of a data directory are in cli/doctor.
 */

export { judgeAnonymous } from "./anonymous.ts";
export { judgeCluster, summary } from "./cluster.ts";
export { diskSpaceFinding, type Finding, listed, type Syncs, syncFinding } from "./finding.ts";
export {
  bestInformed,
  failingChecks,
  fetchStatus,
  type NodePoll,
  observe,
  type PolledStatus,
  type Poller,
  pollNodes,
  type StatusResult,
  type Target,
  type UrlProblem,
} from "./poll.ts";
export { describeUrlProblems } from "./urls.ts";
