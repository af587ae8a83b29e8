/** The writes of the cluster view's demonstration. They go to one fixed counter, so that they cannot change a user's data. */

import { sleep } from "../../client/doctor/index.ts";
import type { Writer } from "./writer.ts";

export const DEMO_KEY = "raftally:dashboard-demo";

/**
 * The number of concurrent writes in "Hammer" mode. A browser opens at most six connections to a node, and the page's
 * event streams use up to three, which leaves three for writes.
 */
const HAMMERS = 3;
/** The pause after a failed write, ms. Without it, an immediate error would be retried thousands of times a second. */
const FAILURE_PAUSE_MS = 500;

/** Increments the demo counter continuously. @returns a function that stops it. */
export function startHammer(writer: Writer): () => void {
  let isOn = true;
  const loop = async (): Promise<void> => {
    while (isOn) {
      const result = await writer.increment(DEMO_KEY, 1n);
      if (result.kind === "failed") await sleep(FAILURE_PAUSE_MS);
    }
  };
  for (let index = 0; index < HAMMERS; index++) void loop();
  return () => {
    isOn = false;
  };
}
