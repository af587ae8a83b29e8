/** The sections of the manual that findings refer to. */

/** Maps the heading of each section to its file and anchor. */
const SECTIONS = {
  "Check the status": "docs/operations/diagnose.md#check-the-status",
  "Run the doctor": "docs/operations/diagnose.md#run-the-doctor",
  "A follower is behind": "docs/operations/diagnose.md#a-follower-is-behind",
  "A follower cannot reach its leader": "docs/operations/diagnose.md#a-follower-cannot-reach-its-leader",
  "A node is slow or sick": "docs/operations/diagnose.md#a-node-is-slow-or-sick",
  Overload: "docs/operations/overload.md#overload",
  "Too many connections": "docs/operations/diagnose.md#too-many-connections",
  "Background work is behind": "docs/operations/diagnose.md#background-work-is-behind",
  "Add a node": "docs/operations/members.md#add-a-node",
  "Remove a node": "docs/operations/members.md#remove-a-node",
  "Replace a node": "docs/operations/members.md#replace-a-node",
  "Move a node to a new address": "docs/operations/members.md#move-a-node-to-a-new-address",
  "Use one address": "docs/operations/network.md#use-one-address",
  "Lost majority": "docs/operations/recovery.md#lost-majority",
  "Skip a log entry": "docs/operations/recovery.md#skip-a-log-entry",
  "Reset the cluster time": "docs/operations/clocks.md#reset-the-cluster-time",
  "Back up and restore": "docs/operations/backups.md#back-up-and-restore",
  "Repair and resume": "docs/operations/backups.md#repair-and-resume",
  "Restart and upgrade": "docs/operations/upgrade.md#restart-and-upgrade",
  "Full disks": "docs/operations/full-disk.md#full-disks",
  "Shrink the data directory": "docs/operations/full-disk.md#shrink-the-data-directory",
  HTTPS: "docs/operations/https.md#https",
  "Drop old events": "docs/how-to/billing.md#drop-old-events",
  "When the receiver fails": "docs/how-to/webhooks.md#when-the-receiver-fails",
  "Rotate a token": "docs/how-to/require-tokens.md#rotate-a-token",
} as const;

export type Section = keyof typeof SECTIONS;

/** The section's location in the repository and the package, such as `docs/operations/members.md#add-a-node`. */
export function sectionFile(section: Section): string {
  return SECTIONS[section];
}

/** The URL path at which a node serves the section, such as `/docs/operations/members#add-a-node`. */
export function sectionPath(section: Section): string {
  return `/${SECTIONS[section].replace(".md#", "#")}`;
}
