import { type Configuration, nodeId } from "../../src/raft/index.ts";
import type { StateWorkerOptions } from "../../src/store/state/state-protocol.ts";

/** The options of a `state.db` that belongs to no running node. */
export function offlineStateOptions(path: string): StateWorkerOptions {
  const id = nodeId("n1");
  const member = { id, incarnation: "0".repeat(32), peer: "127.0.0.1:4100", api: "http://127.0.0.1:4000" };
  const initial: Configuration = { voters: [id], outgoing: [], learners: [], members: [member], removed: [] };
  return { path, clusterId: "bench", initial, walBytesMax: 16_777_216 };
}
