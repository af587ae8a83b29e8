// The memory page that chaos shares with a running process. It holds settings and counters. chaos/shim/control-page.ts
// has the same layout, and the two must agree. Each slot has 8 bytes, little-endian.

#ifndef RAFTALLY_SHIM_CONTROL_H
#define RAFTALLY_SHIM_CONTROL_H

#include <stdint.h>

#define CONTROL_MAGIC 0x314c5443594c4652ULL
#define CONTROL_BYTES 4096
#define PATTERN_BYTES 128

// Points at which the process can kill itself.
enum point {
  POINT_NONE = 0,
  POINT_BEFORE_WRITE = 1,
  POINT_AFTER_WRITE = 2,  // written but not yet synced, even if one call does both (O_DSYNC)
  POINT_BEFORE_SYNC = 3,  // before an fsync or fdatasync, not before a write that syncs by itself
  POINT_AFTER_SYNC = 4,   // durable, but the caller does not know it yet
  POINT_BEFORE_NAME = 5,  // before a rename, unlink, creation or truncation
  POINT_AFTER_NAME = 6,
};

struct control {
  uint64_t magic;
  // Settings, written by chaos.
  uint64_t sync_delay_us;    // delay of each sync
  uint64_t sync_fail_in;     // the nth sync from now fails once with EIO; 0 for none
  uint64_t room;             // files may grow by this many bytes less 1 before ENOSPC; 0 for no limit
  uint64_t skip_syncs;       // 1 for a disk that confirms syncs without doing them
  uint64_t kill_point;       // one of enum point
  uint64_t kill_in;          // the process dies at the nth visit of the point by a matching path; 0 for never
  uint64_t hang;             // writes and syncs of paths that match sync_pattern wait while this is 1
  uint64_t reserved[8];
  // Counters, written by the shim.
  uint64_t writes;
  uint64_t syncs;
  uint64_t syncs_failed;
  uint64_t syncs_skipped;
  uint64_t writes_refused;   // writes that failed with ENOSPC or were cut short
  uint64_t names;            // names created, changed or removed
  uint64_t not_modelled;     // calls that the journal cannot undo; any of them fails the run
  uint64_t counters[9];
  // Parts of paths, terminated by 0. An empty one matches every path.
  char kill_pattern[PATTERN_BYTES];
  char sync_pattern[PATTERN_BYTES];
};

#endif
