import { join } from "node:path";
import type { Worker } from "node:worker_threads";
import { expect, it, onTestFinished } from "vitest";
import { MIB } from "../../src/base/index.ts";
import { StateStore } from "../../src/store/state/state-store.ts";
import { CLUSTER, INITIAL, makeDirectory, removeDirectory } from "./state-log.ts";

it.each([
  ["no limit", 16, undefined],
  ["1,024 MiB", 16, 1_024 * MIB],
  ["1,023 MiB", 4, 1_023 * MIB],
])("with %s of memory, the apply thread has semi-spaces of %i MB", async (_, semiSpaceMb, memoryBytes) => {
  const directory = makeDirectory();
  onTestFinished(() => removeDirectory(directory));
  const started = new Promise<Worker>((resolve) => process.once("worker", resolve));
  const path = join(directory, "state.db");
  const state = await StateStore.open({ path, clusterId: CLUSTER, initial: INITIAL, memoryBytes });
  const { resourceLimits } = await started;
  await state.close();
  expect(resourceLimits?.maxYoungGenerationSizeMb).toBe(3 * semiSpaceMb);
});
