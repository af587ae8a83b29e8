/** `raftally/testing`: starts a real node from a test, in a child process, and controls its state and its clocks. */

export { startTestNode, type TestNode, type TestNodeOptions } from "./test-node.ts";
