import { formatRole } from "../format.ts";
import { nodeLabels } from "../topology/labels.ts";
import type { Appearance, Scene, SceneEdge, SceneNode } from "../topology/scene.ts";
import type { ReplayRole, Step } from "./steps.ts";

const LOOKS: Readonly<Record<ReplayRole | "formerLeader", readonly [Appearance, string]>> = {
  leader: ["leader", "leader"],
  formerLeader: ["formerLeader", "old leader"],
  follower: ["follower", "follower"],
  preCandidate: ["candidate", formatRole("preCandidate")],
  candidate: ["candidate", formatRole("candidate")],
  down: ["down", "no answer"],
  silent: ["silent", "silent"],
  unheard: ["unheard", "no report"],
};

/** The diagram after the step at `position`. */
export function buildReplayScene(
  steps: readonly Step[],
  position: number,
  members: readonly string[],
): Scene {
  const ids = [...new Set([...members, ...steps.flatMap(({ nodes }) => nodes)])].sort();
  const labels = nodeLabels(ids);
  const past = steps.slice(0, position + 1);
  const leader = past.findLast(({ role }) => role === "leader")?.nodes[0];
  const nodes = ids.map((id, at): SceneNode => {
    // A node that only follows in the end may have been down during the election.
    const takesPart = steps.some(
      (step) => !["follow", "return"].includes(step.kind) && step.nodes.includes(id),
    );
    const own = past.filter((step) => step.nodes.includes(id));
    const last = own.findLast((step) => step.role)?.role ?? (takesPart ? "follower" : "unheard");
    const [appearance, role] = LOOKS[last === "leader" && id !== leader ? "formerLeader" : last];
    const secondLine =
      last === "unheard" ? "" : `term ${(own.findLast((step) => step.term) ?? steps[0])?.term}`;
    const description = `${id}: ${role} ${secondLine}`;
    return {
      id,
      label: labels[at] ?? id,
      appearance,
      role,
      secondLine,
      timer: undefined,
      alarm: false,
      description,
    };
  });
  // A link stays cut until the isolated node is heard from again.
  const isCut = (from: string, to: string): boolean =>
    past.findLast((step) => step.nodes.includes(from) && (step.cut ?? step.message))?.cut?.includes(to) ===
    true;
  const edge = (from: SceneNode, to: SceneNode): SceneEdge => {
    const isGone = [from, to].some(({ appearance }) => ["down", "silent", "unheard"].includes(appearance));
    const state = isCut(from.id, to.id) || isCut(to.id, from.id) ? "cut" : isGone ? "gone" : "open";
    const unmeasured = { blockedSender: undefined, roundTripMs: undefined, touchesLeader: false };
    return { key: `${from.id} ${to.id}`, from: from.id, to: to.id, state, ...unmeasured };
  };
  return { nodes, edges: nodes.flatMap((from, at) => nodes.slice(at + 1).map((to) => edge(from, to))) };
}
