/** The interface through which commands print and prompt. output.ts implements it for the console. */

export interface Terminal {
  out(line: string): void;
  error(line: string): void;
  /** Prompts the user. Returns undefined if the input is not interactive. */
  ask?(question: string): Promise<string | undefined>;
  /** Ends the process, together with any work that the command has abandoned. */
  exit?(code: number): never;
  /** Returns a terminal for long-running commands, which does not block when the reader of the output stalls. */
  nonBlocking?(): Terminal;
  /** Whether a non-blocking terminal has lost the reader of its output. */
  isClosed?(): boolean;
  /** For output that is redrawn in place. Undefined if the output is not a TTY. */
  readonly screen?: Screen | undefined;
}

export interface Screen {
  readonly rows: number;
  readonly columns: number;
  show(lines: readonly string[]): void;
}
