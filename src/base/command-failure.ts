/** An error that a command raises itself, as opposed to an error response from the cluster. */

export interface Explanation {
  readonly what: string;
  readonly why: string;
  readonly try: string;
  readonly exitCode: number;
}

export class CommandFailure extends Error {
  override readonly name: string = "CommandFailure";
  readonly explanation: Explanation;

  constructor(explanation: Explanation) {
    super(explanation.what);
    this.explanation = explanation;
  }
}

export function commandFailure(what: string, why: string, advice: string): CommandFailure {
  return new CommandFailure({ what, why, try: advice, exitCode: 1 });
}
