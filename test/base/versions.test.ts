import { describe, expect, it } from "vitest";
import { FIRST_VERSION, isKnownFormat, NEWEST_VERSION, versionFormats } from "../../src/base/index.ts";

describe("the storage format numbers of log entries and of a node's identity.json", () => {
  it.each([
    [2, { payload: 1, identity: 1 }],
    [3, { payload: 2, identity: 2 }],
    [4, { payload: 3, identity: 3 }],
    [5, { payload: 4, identity: 4 }],
    [6, { payload: 5, identity: 5 }],
    [7, { payload: 6, identity: 6 }],
    [8, { payload: 7, identity: 7 }],
    [9, { payload: 8, identity: 8 }],
  ])("still equal the numbers that were released with cluster version %i", (version, formats) => {
    expect(versionFormats(version)).toEqual(formats);
  });

  it("rise for identity.json with each cluster version, so that earlier releases refuse the data directory", () => {
    for (let version = FIRST_VERSION; version < NEWEST_VERSION; version++)
      expect(versionFormats(version + 1).identity).toBeGreaterThan(versionFormats(version).identity);
  });

  it("count as known in identity.json from 1 up to the newest, and as unknown if 0, newer or a string", () => {
    const { identity } = versionFormats(NEWEST_VERSION);
    const known = [0, 1, identity, identity + 1, "1"].map((format) => isKnownFormat("identity", format));
    expect(known).toEqual([false, true, true, false, false]);
  });
});
