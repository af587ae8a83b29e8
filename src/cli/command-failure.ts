/**
 * An error that a command raises itself, with its own explanation, as opposed to an error response from the cluster.
 */

import type { Explanation } from "./output.ts";

export class CommandFailure extends Error {
  override readonly name: string = "CommandFailure";
  readonly explanation: Explanation;

  constructor(explanation: Explanation) {
    super(explanation.what);
    this.explanation = explanation;
  }
}
