/** The entry point of a node that can be killed at an exact point: `bin/raftally.js` with a failpoint. */

import { type Adapt, CONSOLE, runCommandLine } from "../../src/cli/index.ts";
import { REAL_PARTS } from "../../src/node/index.ts";
import { FAILPOINT_VARIABLE, Failpoint, SEGMENT_VARIABLE, SNAPSHOT_VARIABLE } from "./failpoint.ts";
import { wrapStore } from "./store.ts";
import { wrapTransport } from "./transport.ts";

const file = process.env[FAILPOINT_VARIABLE];
if (file === undefined) throw new Error(`${FAILPOINT_VARIABLE} names the file of the failpoint`);
const failpoint = new Failpoint(file);
const snapshotEntries = Number(process.env[SNAPSHOT_VARIABLE] ?? 0);
const segmentBytes = Number(process.env[SEGMENT_VARIABLE] ?? 0);

const adapt: Adapt = (options) => ({
  ...options,
  settings: {
    node: {
      ...options.settings?.node,
      ...(snapshotEntries > 0 && { snapshotEntries }),
      // A scenario that sets `snapshotEntries` relies on a snapshot after that many entries.
      ...(snapshotEntries === 0 && segmentBytes > 0 && { snapshotEntries: 1, snapshotBytes: segmentBytes }),
    },
    raft: {
      ...options.settings?.raft,
      // Without a retained log, a node that was down for a while always needs a snapshot.
      ...(snapshotEntries > 0 && { trailingEntriesMax: snapshotEntries, retainedBytesMax: 0 }),
      ...(segmentBytes > 0 && { cachedBytesMax: segmentBytes }),
    },
  },
  parts: {
    openStore: async (directory, onFailure, limits) =>
      wrapStore(
        await REAL_PARTS.openStore(directory, onFailure, {
          ...limits,
          ...(segmentBytes > 0 && { segmentBytes }),
        }),
        failpoint,
      ),
    openTransport: async (transport) => wrapTransport(await REAL_PARTS.openTransport(transport), failpoint),
  },
});

process.exitCode = await runCommandLine(process.argv.slice(2), process.env, CONSOLE, adapt);
