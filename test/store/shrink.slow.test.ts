/** The short form of shrink.long.test.ts. */

import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { shrinkDirectory } from "../../src/store/index.ts";
import { copyDirectory, makeSparseNode, promisedBy, readPromised, withStore } from "./sparse-node.ts";

describe("shrinking a data directory", () => {
  it("keeps the rows, the term and the vote, even if a snapshot is ahead of state.db", async () => {
    const directory = await makeSparseNode(2);
    const earlier = copyDirectory(directory);
    await withStore(directory, (store) => readPromised(store).then(() => store.takeSnapshot()));
    const promised = await promisedBy(directory);
    expect(promised).toMatchObject({ term: 2, vote: "n2" });
    copyFileSync(join(earlier, "state.db"), join(directory, "state.db"));

    expect(await shrinkDirectory(directory)).toMatchObject({ index: promised.last });
    expect(await promisedBy(directory)).toEqual(promised);
  });
});
