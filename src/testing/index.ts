/**
 * The export `raftally/testing`. A test starts the node of `raftally dev` in a child process (child.ts), moves its clocks
 * over the IPC channel, and resets it by replacing the process.
 */

export { startTestNode, type TestNode, type TestNodeOptions } from "./start.ts";
