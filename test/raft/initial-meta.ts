import { type Configuration, index, type SnapshotMeta, term } from "../../src/raft/index.ts";

/** The position before the first entry of a new cluster. */
export function initialMeta(configuration: Configuration): SnapshotMeta {
  return { index: index(0), term: term(0), chain: 0, configuration, configurationIndex: index(0) };
}
