/** The command line decides where messages go. */
export interface Output {
  /** Prints a problem that does not end the work, or the end of such a problem. */
  warn(message: string): void;
}
