/** The releases, taken from the history of this clone: the data of each must open, and the latest must form a cluster with new nodes. */

import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { extractCommit } from "../../chaos/cluster/checkout.ts";
import { defined } from "../../src/base/index.ts";
import { buildOnce } from "./build-once.ts";

export interface Release {
  readonly version: string;
  readonly commit: string;
  readonly clusterVersion: number;
}

export const RELEASE_0_1: Release = { version: "0.1.0", commit: "de31cc2", clusterVersion: 2 };
export const RELEASE_0_2: Release = { version: "0.2.0", commit: "d00d9b88", clusterVersion: 3 };
export const RELEASE_0_3: Release = { version: "0.3.0", commit: "39982b0e", clusterVersion: 4 };
export const RELEASE_0_4: Release = { version: "0.4.0", commit: "28349bca", clusterVersion: 5 };
export const RELEASE_0_5: Release = { version: "0.5.0", commit: "11a7aa34", clusterVersion: 6 };
export const RELEASE_0_6: Release = { version: "0.6.0", commit: "38bfc369", clusterVersion: 7 };
export const RELEASE_0_7: Release = { version: "0.7.0", commit: "0edfa11b", clusterVersion: 8 };
const RELEASE_0_8: Release = { version: "0.8.0", commit: "51af0cf4", clusterVersion: 9 };
const RELEASE_0_9: Release = { version: "0.9.0", commit: "caf414fa", clusterVersion: 9 };
const RELEASE_1_0_RC_1: Release = { version: "1.0.0-rc.1", commit: "863b2522", clusterVersion: 9 };
const RELEASE_1_0: Release = { version: "1.0.0", commit: "a6e4d072", clusterVersion: 9 };
export const RELEASE_1_0_1: Release = { version: "1.0.1", commit: "b2f1440d", clusterVersion: 9 };
export const RELEASE_1_1: Release = { version: "1.1.0", commit: "11529a61", clusterVersion: 10 };
export const RELEASE_2_0: Release = { version: "2.0.0", commit: "3ebdf1ff", clusterVersion: 11 };
export const RELEASE_3_0: Release = { version: "3.0.0", commit: "2ff9a2a4", clusterVersion: 12 };
export const RELEASE_4_0: Release = { version: "4.0.0", commit: "a599455f", clusterVersion: 13 };
export const RELEASES: readonly Release[] = [
  RELEASE_0_1,
  RELEASE_0_2,
  RELEASE_0_3,
  RELEASE_0_4,
  RELEASE_0_5,
  RELEASE_0_6,
  RELEASE_0_7,
  RELEASE_0_8,
  RELEASE_0_9,
  RELEASE_1_0_RC_1,
  RELEASE_1_0,
  RELEASE_1_0_1,
  RELEASE_1_1,
  RELEASE_2_0,
  RELEASE_3_0,
  RELEASE_4_0,
];

export const LATEST_RELEASE: Release = defined(RELEASES.at(-1), "test: there is a release");

/** `first` and all later releases. Tests use this instead of a list, which would leave out the next release. */
export function releasesSince(first: Release): readonly Release[] {
  return RELEASES.slice(RELEASES.indexOf(first));
}

/**
 * Returns the sources of a release and some of its test helpers, with the packages of this clone. Tests share the folder, and
 * must not change it.
 * @throws {Error} if this clone does not contain the release.
 */
export function checkOutRelease(commit: string): string {
  const wanted = [
    "bin",
    "src",
    "chaos/cluster/checkout.ts",
    "clients/python",
    "package.json",
    "tsconfig.base.json",
    "test/api",
    "test/counter",
    "test/state-machine",
    "test/store",
    "test/support",
  ];
  return buildOnce(`releases/${commit}-${crc32(wanted.join())}`, (folder) => {
    extractCommit(commit, folder, wanted);
    symlinkSync("../../../node_modules", join(folder, "node_modules"));
  });
}
