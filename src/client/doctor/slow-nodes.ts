/** The findings of `raftally doctor` about slow and sick nodes. Does no I/O. */

import { describeSlowNode, findSlowNodes, type HealthPart, type SlowNode } from "../../base/index.ts";
import { type Finding, timeoutAdvice } from "./finding.ts";
import type { RespondingNode } from "./poll.ts";

const DISK =
  "Check its disk for errors, used-up burst credits and other writers, or move it to a faster disk.";
const ADVICE: Readonly<Record<HealthPart, string>> = {
  log: DISK,
  flush: DISK,
  apply: "Check its CPU and its disk. The stall events in its log say what the state machine waits for.",
  frontEnd: "Its clients get no response. Keep its log, and restart it.",
};

/** The readiness checks that a slow part can fail. */
const SYMPTOM_CHECK = /^(?:health|disk|applied) failed/;

/** Reports each slow node, in place of those `findings` that are only symptoms of its slow parts. */
export function explainSlowNodes(
  nodes: readonly RespondingNode[],
  findings: readonly Finding[],
): readonly Finding[] {
  let others = findings;
  const causes = findSlowNodes(nodes.map(({ status }) => status)).map((slow): Finding => {
    const { id, parts, isSick } = slow;
    const failing = nodes.find(({ status }) => status.id === id)?.failing ?? [];
    others = others.filter(({ about, code }) => about !== id || !isSymptom(code, slow, failing));
    const advice = parts.map(({ part }) => ADVICE[part]);
    const log = parts.find(({ part }) => part === "log");
    const isHung = failing.some((check) => check.startsWith("health failed"));
    if (log !== undefined && !isSick && !isHung) advice.push(timeoutAdvice(log.delayMs));
    return {
      ...(isSick ? { code: "sick-node" } : { code: "slow-node" }),
      severity: isSick || isHung ? "fault" : "warning",
      about: id,
      what: `${describeSlowNode(slow)}.${isSick ? " Another voter is much faster." : ""}`,
      todo: [...new Set(advice)].join(" "),
      section: "A node is slow or sick",
    };
  });
  const at = others.findIndex(({ severity }) => severity !== "fault");
  return others.toSpliced(at < 0 ? others.length : at, 0, ...causes);
}

function isSymptom(code: string, { parts }: SlowNode, failing: readonly string[]): boolean {
  if (code === "not-ready") return failing.every((check) => SYMPTOM_CHECK.test(check));
  if (code === "node-behind") return parts.some(({ part }) => part !== "frontEnd");
  if (code === "slow-fsync") return parts.some(({ part }) => part === "log");
  return code === "unreachable-from-here" && parts.some(({ part }) => part === "frontEnd");
}
