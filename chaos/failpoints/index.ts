/**
 * A node that can be killed at an exact point of its work.
 *
 * Start `node.ts` instead of `bin/raftally.js`, with the same arguments. It runs the same code with wrappers around the
 * store and the transport, so the product needs no test hooks. The test writes the point and the number of visits to a
 * file:
 *
 *     const failpoint = new Failpoint(file);  // RAFTALLY_CHAOS_FAILPOINT in the environment of the node
 *     failpoint.arm("afterWrite", 7);
 *     … the process ends by SIGKILL …
 *     failpoint.hasFired                      // true only if the failpoint killed it
 */
export {
  FAILPOINT_NODE,
  FAILPOINT_VARIABLE,
  Failpoint,
  SEGMENT_VARIABLE,
  SNAPSHOT_VARIABLE,
} from "./failpoint.ts";
export { NODE_POINTS, type NodePoint } from "./points.ts";
