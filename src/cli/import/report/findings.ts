/** The errors and notes that the import of a file reports. */

import { countOf } from "../../../base/index.ts";

/** The maximum number of lines that one report names. */
const LISTED_MAX = 20;
/** The check ends after this many errors, so that a large file of the wrong kind is refused quickly. */
const ERRORS_MAX = 10_000;
const QUOTED_CHARACTERS_MAX = 64;

/** The file cannot be imported as it is. The message says why, and where. */
export class ImportError extends Error {
  override readonly name: string = "ImportError";
  readonly advice: string;
  /** One sentence for each error, if there are several. */
  readonly details: readonly string[];
  /** Options that would resolve the error, if only by a guess. They serve to find further errors. */
  assumed: Readonly<Record<string, string | number | boolean | object>> | undefined;

  constructor(message: string, advice: string, details: readonly string[] = []) {
    super(message);
    this.advice = advice;
    this.details = details;
  }

  assuming(options: ImportError["assumed"]): this {
    this.assumed = options;
    return this;
  }
}

/** Quotes text from the file for a message. Control characters are escaped when the message is printed. */
export function quote(text: string): string {
  return `"${text.slice(0, QUOTED_CHARACTERS_MAX)}${text.length > QUOTED_CHARACTERS_MAX ? "…" : ""}"`;
}

/** Joins the first items with commas, and counts the rest. */
export function formatList(items: readonly string[]): string {
  const rest = items.length - LISTED_MAX;
  return items.slice(0, LISTED_MAX).join(", ") + (rest > 0 ? ` and ${rest.toLocaleString("en")} more` : "");
}

/** Counts findings of one kind and keeps the first few, so that memory does not grow with the file. */
export class Findings {
  count = 0;
  /** Follows the advice for the single errors. */
  alternative = "";
  readonly #sentences: string[] = [];
  readonly #advice = new Set<string>();

  /**
   * @param advice - how to fix the finding, if it is an error.
   * @throws {ImportError} if there are too many errors.
   */
  add(sentence: string, advice?: string): void {
    this.count += 1;
    if (advice !== undefined && this.count === ERRORS_MAX) this.throwIfAny();
    // Many errors of one kind must not hide an option that another needs.
    const isNewOption =
      advice?.startsWith("--") && !this.#advice.has(advice) && this.#advice.size < LISTED_MAX;
    if (this.#sentences.length >= LISTED_MAX && !isNewOption) return;
    this.#sentences.push(sentence);
    if (advice !== undefined) this.#advice.add(advice);
  }

  lines(): readonly string[] {
    const rest = this.count - this.#sentences.length;
    return rest === 0 ? this.#sentences : [...this.#sentences, `… and ${rest.toLocaleString("en")} more.`];
  }

  /** @throws {ImportError} with all findings, unless there are none. */
  throwIfAny(): void {
    const [first] = this.#sentences;
    if (first === undefined) return;
    const advice = [...this.#advice].join("; ") + this.alternative;
    if (this.count === 1) throw new ImportError(first, advice);
    throw new ImportError(
      `The file has ${this.count === ERRORS_MAX ? "at least " : ""}${countOf(this.count, "error")}, listed above.`,
      advice,
      this.lines(),
    );
  }
}
