/** The export `raftally/testing`. */

export { startTestNode, type TestNode, type TestNodeOptions } from "./start.ts";
