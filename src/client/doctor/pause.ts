/** Reports a cluster that waits for `raftally resume`. */

import type { Finding } from "./finding.ts";

export const PAUSED_FINDING: Finding = {
  code: "paused",
  severity: "fault",
  about: "the cluster",
  what: "The cluster is paused after a restore or recovery: it serves only the operator token, and sends no webhook.",
  todo: "Run raftally resume with the cluster secret. It lists what to repair, and asks before it resumes.",
  section: "Repair and resume",
};
