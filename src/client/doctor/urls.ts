/** The findings of `raftally doctor` about advertised URLs that do not work from this machine. Does no I/O. */

import { type Finding, listed } from "./finding.ts";
import type { NodePoll, RespondingNode } from "./poll.ts";

const PROBLEMS = {
  unreachable: { code: "unreachable-from-here", problem: "is unreachable from here" },
  wrongNode: { code: "url-leads-elsewhere", problem: "does not lead to it from here" },
} as const;

/**
 * Reports the nodes that responded through another URL, but not at the URL that they advertise. That matters only if a
 * node redirects writes, or if the user gave the URL and nothing responds there.
 * @param urls - the URLs that the user gave.
 */
export function urlFindings(nodes: readonly RespondingNode[], urls: readonly string[]): readonly Finding[] {
  const redirecting = nodes
    .filter(({ status }) => status.writes === "redirect" && status.members.length > 1)
    .map(({ status }) => status.id)
    .toSorted();
  return nodes.flatMap(({ status: { id }, urlProblem }): readonly Finding[] => {
    if (urlProblem === undefined) return [];
    const { kind, api, reason } = urlProblem;
    const others = redirecting.filter((other) => other !== id);
    if (others.length === 0 && !(kind === "unreachable" && urls.includes(api))) return [];
    const { code, problem } = PROBLEMS[kind];
    const effect =
      others.length === 0
        ? ""
        : ` While ${id} leads, ${listed(others)} ${others.length === 1 ? "redirects" : "redirect"} writes to that URL, ` +
          "so clients such as curl -L cannot write from here.";
    return [
      {
        code,
        severity: "warning",
        about: id,
        what: `${id} runs, but its advertised URL ${problem}: ${api}: ${reason}.${effect}`,
        todo:
          others.length === 0
            ? "Check whether clients can reach that URL. If not, start the node with the right --advertise."
            : "If clients connect from here, start every node with --writes forward (RAFTALLY_WRITES=forward), or " +
              `start ${id} with an --advertise URL that they can reach.`,
        section: "Use one address",
      },
    ];
  });
}

/** Names the nodes that were examined through another URL than they advertise. */
export function describeUrlProblems(polls: readonly NodePoll[]): readonly string[] {
  const nodes = polls.filter((poll): poll is RespondingNode => poll.status !== undefined);
  const ids = nodes.flatMap(({ status: { id, slowParts }, urlProblem }) =>
    urlProblem === undefined || slowParts?.some(({ part }) => part === "frontEnd") ? [] : id,
  );
  if (ids.length === 0) return [];
  const subject = ids.length === 1 ? `URL of ${ids[0]} does` : `URLs of ${listed(ids.toSorted())} do`;
  const harmless = nodes.every(({ status }) => status.writes === "forward")
    ? " Clients do not need them, because every node forwards writes."
    : "";
  return [`The advertised ${subject} not work from here.${harmless}`];
}
