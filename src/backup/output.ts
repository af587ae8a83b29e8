/** The command line decides where messages go. */
export interface Output {
  /** Prints a problem that does not end the work, or the end of such a problem. */
  warn(message: string): void;
}

export interface CommandOutput extends Output {
  /** Whether the output has lost its reader. The commands of `--then` and `--then-log` print to the same output. */
  isClosed(): boolean;
}
