/** The entry point of a node that can be killed at an exact point: `bin/raftally.js` with a fuse. */

import { type Adapt, CONSOLE, runCommandLine } from "../../src/cli/index.ts";
import { REAL_PARTS } from "../../src/node/index.ts";
import { FUSE_VARIABLE, Fuse, SEGMENT_VARIABLE, SMALL_VARIABLE } from "./fuse.ts";
import { faultyStore } from "./store.ts";
import { faultyTransport } from "./transport.ts";

const file = process.env[FUSE_VARIABLE];
if (file === undefined) throw new Error(`${FUSE_VARIABLE} names the file of the fuse`);
const fuse = new Fuse(file);
const small = Number(process.env[SMALL_VARIABLE] ?? 0);
const segmentBytes = Number(process.env[SEGMENT_VARIABLE] ?? 0);

const adapt: Adapt = (options) => ({
  ...options,
  settings: {
    node: {
      ...options.settings?.node,
      ...(small > 0 && { snapshotEntries: small }),
      // A scenario that sets `small` relies on a snapshot after that many entries.
      ...(small === 0 && segmentBytes > 0 && { snapshotEntries: 1, snapshotBytes: segmentBytes }),
    },
    raft: {
      ...options.settings?.raft,
      // Without a retained log, a node that was down for a while always needs a snapshot.
      ...(small > 0 && { trailingEntriesMax: small, retainedBytesMax: 0 }),
      ...(segmentBytes > 0 && { cachedBytesMax: segmentBytes }),
    },
  },
  parts: {
    openStore: async (directory, onFailure, limits) =>
      faultyStore(
        await REAL_PARTS.openStore(directory, onFailure, {
          ...limits,
          ...(segmentBytes > 0 && { segmentBytes }),
        }),
        fuse,
      ),
    openTransport: async (transport) => faultyTransport(await REAL_PARTS.openTransport(transport), fuse),
  },
});

process.exitCode = await runCommandLine(process.argv.slice(2), process.env, CONSOLE, adapt);
