/** A command gives up for a reason of its own, not because of an answer of the cluster. */

import type { Explanation } from "./output.ts";

export class CommandFailure extends Error {
  override readonly name: string = "GaveUp";
  readonly explanation: Explanation;

  constructor(explanation: Explanation) {
    super(explanation.what);
    this.explanation = explanation;
  }
}
