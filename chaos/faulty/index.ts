/**
 * A node that can be killed at an exact point of its work.
 *
 * Start `node.ts` instead of `bin/raftally.js`, with the same arguments. It runs the same code with wrappers around the
 * store and the transport, so the product needs no test hooks. The test writes the point and the number of visits to a
 * file:
 *
 *     const fuse = new Fuse(file);      // RAFTALLY_CHAOS_FUSE in the environment of the node
 *     fuse.arm("afterWrite", 7);
 *     … the process ends by SIGKILL …
 *     fuse.isBlown                      // true only if the fuse killed it
 */
export { FAULTY_NODE, FUSE_VARIABLE, Fuse, SEGMENT_VARIABLE, SMALL_VARIABLE } from "./fuse.ts";
export { NODE_POINTS, type NodePoint } from "./points.ts";
