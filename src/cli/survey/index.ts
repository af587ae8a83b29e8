/** Finds the nodes of a running cluster and requests their status, for the commands and the local cluster. */

export { fetchStatuses, PAUSED_REASON, pollCluster } from "./poll.ts";
export { fetchRedialing } from "./redial.ts";
export { type SurveyedNode, survey } from "./survey.ts";
