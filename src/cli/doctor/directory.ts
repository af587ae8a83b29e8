/** The findings of `raftally doctor` about a data directory. Does no I/O. */

import { formatBytes } from "../../base/index.ts";
import {
  diskSpaceFinding,
  type Finding,
  freePagesFinding,
  listed,
  type Syncs,
  syncFinding,
} from "../../client/doctor/index.ts";
import type { DirectoryReport } from "../../node/index.ts";
import { shellWord } from "../shared/index.ts";
import { describeLoss, formatSkipCommand } from "../storage/failing-entry.ts";

export interface DirectoryInspection {
  readonly report: DirectoryReport;
  /** The measured fsync latencies. Undefined if they could not be measured. */
  readonly syncs: Syncs | undefined;
}

/** Returns the findings about a data directory, in the order in which the operator should address them. */
export function judgeDirectory({ report, syncs }: DirectoryInspection): readonly Finding[] {
  const { directory, disk, unfinished } = report;
  // Skip these checks after an interrupted restore or recovery, whose incomplete files would be misreported as lost or
  // damaged.
  const state =
    unfinished === undefined ? [...emptiness(report), ...damage(report), ...failingEntries(report)] : [];
  return [
    ...state,
    ...leftovers(report),
    ...diskSpaceFinding(directory, disk),
    ...(syncs === undefined ? [] : syncFinding(directory, syncs, "measured just now")),
    ...replayBacklog(report),
    ...(unfinished === undefined && state.length === 0 ? freePages(report) : []),
  ];
}

function emptiness({ directory, identity, damage }: DirectoryReport): readonly Finding[] {
  if (identity !== undefined || damage.length > 0) return [];
  return [
    {
      code: "no-node",
      severity: "fault",
      about: directory,
      what: `${directory} holds no node: it has no identity.json. If there was a node here, its disk is lost or not mounted.`,
      todo:
        "Check the path and the mounts. If the disk is lost, do not start the node under its old id on the empty directory. " +
        "Replace it with a new node: raftally serve --join, then raftally member replace.",
      section: "Replace a node",
    },
  ];
}

function damage({ directory, damage, isOlderLogDamaged }: DirectoryReport): readonly Finding[] {
  return damage.map((error): Finding => {
    if (isOlderLogDamaged && damage.length === 1)
      return {
        code: "older-log-damaged",
        severity: "warning",
        about: directory,
        what: `An older part of the log in ${directory} is damaged or unreadable.`,
        todo:
          "Start the node, and check the disk. If state.db has the damaged entries, the node replaces that part with a new " +
          "snapshot. Otherwise it refuses to start, and says what to do.",
        section: "Replace a node",
      };
    const base = { about: directory, what: sentence(error.message) } as const;
    if (error.name === "NewerFormatError" || ("code" in error && error.code === "newerFormat")) {
      const todo = "Start the newer version of Raftally. An older one cannot read this directory.";
      return {
        ...base,
        code: "newer-format",
        severity: "fault",
        todo,
        section: "Restart and upgrade",
      };
    }
    if (error.name === "RevertedDirectory") {
      const todo =
        "Do not start this node, and do not remove the mark from its directory. Follow the advice above.";
      return { ...base, code: "reverted", severity: "fault", todo, section: "Replace a node" };
    }
    if (error.name === "IdentityError") {
      const todo = "Check --data, --id and --cluster-id: a data directory belongs to exactly one node.";
      return { ...base, code: "wrong-directory", severity: "fault", todo, section: "Replace a node" };
    }
    if (error.name === "CorruptionError") {
      const todo =
        "Do not delete or repair single files, and never restore an older copy of this directory. Follow the advice in the message " +
        "above. If the cluster has other nodes, they have every count. If this is the only node, keep the " +
        "directory and restore a backup.";
      return { ...base, code: "corruption", severity: "fault", todo, section: "Replace a node" };
    }
    const todo =
      "Check whether this user may read the directory, and what the system log says about the disk.";
    return { ...base, code: "unreadable", severity: "fault", todo, section: "Replace a node" };
  });
}

function failingEntries({ directory, failing }: DirectoryReport): readonly Finding[] {
  return failing.map((entry): Finding => {
    const { index, chain, reason, isUnreadable, needsUpgrade, isCommitted, failsAtFlush } = entry;
    const fault = { severity: "fault", about: directory } as const;
    const fails = `cannot be ${isUnreadable ? "read" : "applied"}: ${reason}.`;
    if (needsUpgrade) {
      return {
        ...fault,
        code: "newer-format",
        what: `Log entry ${index} ${fails} A newer version of Raftally wrote it: the cluster was upgraded before this entry.`,
        todo: "Upgrade this node. Do not skip the entry.",
        section: "Restart and upgrade",
      };
    }
    const upgrade = isUnreadable
      ? "If any node has run a newer version of Raftally, upgrade this node instead. "
      : "";
    const found = { ...fault, code: "failing-entry", section: "Skip a log entry" } as const;
    // If the entry may be uncommitted, leave its chain hash out of the message.
    // `raftally skip-entry` would accept that hash as proof that the entry is committed.
    if (!isCommitted) {
      return {
        ...found,
        what: `Log entry ${index} ${fails} This node does not know yet whether the entry is committed.`,
        todo:
          `If the doctor prints a skip-entry command for entry ${index} on another node, run that command here too. ` +
          "Otherwise start the nodes, and run the doctor again if they stop.",
      };
    }
    const late = failsAtFlush
      ? " The entry fails only when it is saved, so its commands may have been acknowledged."
      : "";
    return {
      ...found,
      what: `Log entry ${index} (chain hash ${chain}) stops the node, because it ${fails} ${describeLoss(entry)}${late}`,
      todo:
        `${upgrade}Stop all nodes and check that none has applied the entry. Then run this command on every node, ` +
        "each with its own directory, and start the nodes.",
      command: formatSkipCommand(directory, entry),
    };
  });
}

function leftovers(report: DirectoryReport): readonly Finding[] {
  const { directory, unfinished, isWritable, inUse, log, rebuilt } = report;
  const found: Finding[] = [];
  if (rebuilt.length > 0) {
    const names = rebuilt.map((name) =>
      name === "snapshot" ? "The snapshot that the log begins after" : name,
    );
    found.push({
      code: "file-missing",
      severity: "warning",
      about: directory,
      what: `${listed(names)} ${names.length === 1 ? "is" : "are"} missing in ${directory}. Nothing is lost: the other files have every count.`,
      todo: "Find out what deletes files there, then start the node. It recreates them.",
      section: "Run the doctor",
    });
  }
  if (unfinished !== undefined) {
    found.push({
      code: `unfinished-${unfinished}`,
      severity: "fault",
      about: directory,
      what: `A ${unfinished} of ${directory} was interrupted. No node can start on it until it is finished.`,
      todo:
        unfinished === "recovery" ? "Run raftally recover on it again." : "Run raftally restore on it again.",
      section: unfinished === "recovery" ? "Lost majority" : "Back up and restore",
    });
  }
  if (!isWritable) {
    found.push({
      code: "not-writable",
      severity: "warning",
      about: directory,
      what: `This user may not write in ${directory}. A node that runs as this user cannot start on it.`,
      todo: "Run the node as the owner of the directory, or change the owner. A read-only mount has the same effect.",
      section: "Run the doctor",
    });
  }
  if (!inUse && log !== undefined && log.tornBytes > 0) {
    found.push({
      code: "torn-tail",
      severity: "note",
      about: directory,
      what:
        `The log ends with ${log.tornBytes} bytes of an incomplete write, as after a crash or a power cut. They contain ` +
        "nothing that was acknowledged.",
      todo: "Nothing. The next start removes them.",
      section: "Run the doctor",
    });
  }
  return found;
}

/** `raftally doctor` notes that the next start will be slow if the node must replay at least this many log entries. */
const REPLAY_ENTRIES = 100_000;

function replayBacklog({ directory, log, state, disk }: DirectoryReport): readonly Finding[] {
  if (log === undefined || state === undefined) return [];
  const behind = log.last - state.applied;
  if (behind < REPLAY_ENTRIES) return [];
  return [
    {
      code: "state-behind-log",
      severity: "note",
      about: directory,
      what: `state.db is ${behind.toLocaleString("en")} entries behind the log. The next start applies them first.`,
      todo: `Nothing. The next start takes longer, and needs space on the disk (${formatBytes(disk.freeBytes)} are free).`,
      section: "Run the doctor",
    },
  ];
}

function freePages({ directory, statePages }: DirectoryReport): readonly Finding[] {
  const command = `raftally shrink --data ${shellWord(directory)}`;
  return (statePages ? freePagesFinding(directory, statePages) : []).map((found) => ({ ...found, command }));
}

/** Capitalizes `text` and adds a full stop if needed. If the text starts with a file path, the path is not capitalized. */
function sentence(text: string): string {
  const isPath = /^\S*[./]\S/.test(text);
  const first = isPath ? text.charAt(0) : text.charAt(0).toUpperCase();
  return `${first}${text.slice(1)}${/[.!?]$/.test(text) ? "" : "."}`;
}
