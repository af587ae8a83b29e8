/** Finds the fenced code blocks of the documents, and which block is the output of the one before. */

import { globSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

export const ROOT: string = fileURLToPath(new URL("../../../", import.meta.url));

export interface Block {
  /** Relative to the root of the repository. */
  readonly file: string;
  /** The line of the opening fence, from 1. */
  readonly line: number;
  /** `sh`, `ts`, `json` and so on, or empty. */
  readonly language: string;
  readonly text: string;
  /** What the commands or the program print: the next block, if it has no language and no text stands between. */
  readonly answer: string | undefined;
  /** Whether the line before the block is a comment `<!-- not run: REASON -->`. */
  readonly isExcepted: boolean;
}

/** The documents whose blocks are run. */
export function documents(): readonly string[] {
  const patterns = ["README.md", "docs/**/*.md", "examples/**/README.md"];
  return globSync(patterns, { cwd: ROOT }).sort();
}

interface Fence extends Omit<Block, "answer"> {
  /** Whether only empty lines separate it from the block before. */
  readonly follows: boolean;
}

/** Every fenced block of a text, in order. */
export function blocksOf(
  file: string,
  text: string = readFileSync(`${ROOT}${file}`, "utf8"),
): readonly Block[] {
  const fences = fencesOf(file, text);
  const blocks: Block[] = [];
  for (const [at, { follows, ...fence }] of fences.entries()) {
    if (follows && isAnswer(fence) && isRun(fences[at - 1])) continue;
    const next = fences[at + 1];
    const answered = next?.follows === true && isAnswer(next) && isRun(fence);
    blocks.push({ ...fence, answer: answered ? next.text : undefined });
  }
  return blocks;
}

function isRun(fence: Pick<Fence, "language"> | undefined): boolean {
  return fence !== undefined && ["sh", "bash", "ts"].includes(fence.language);
}

function isAnswer({ language, text }: Pick<Fence, "language" | "text">): boolean {
  return language === "" && !text.startsWith("$ ");
}

function fencesOf(file: string, text: string): readonly Fence[] {
  const found: Fence[] = [];
  let open: { readonly mark: string; readonly language: string; readonly line: number } | undefined;
  let lines: string[] = [];
  let follows = false;
  const all = text.split("\n");
  for (const [at, line] of all.entries()) {
    const [, mark, language = ""] = /^ *(`{3,}|~{3,}) *([\w-]*) *$/.exec(line) ?? [];
    if (open === undefined) {
      if (mark !== undefined) {
        open = { mark, language, line: at + 1 };
        lines = [];
      } else if (line.trim() !== "") follows = false;
    } else if (mark === open.mark && language === "") {
      const isExcepted = /^ *<!-- not run: \S.* -->$/.test(all[open.line - 2] ?? "");
      found.push({
        file,
        line: open.line,
        language: open.language,
        text: lines.join("\n"),
        follows,
        isExcepted,
      });
      open = undefined;
      follows = true;
    } else lines.push(line);
  }
  return found;
}

/** One command of a transcript with its output. */
export interface Exchange {
  readonly command: string;
  readonly printed: string;
}

/** Splits a transcript, in which `$ ` marks the commands. */
export function exchangesOf(transcript: string): readonly Exchange[] {
  return transcript
    .split(/^\$ /m)
    .slice(1)
    .map((part) => {
      // A backslash at the end of a line continues the command.
      const [, command = "", printed = ""] = /^((?:.*\\\n)*.*)\n?([\s\S]*)$/.exec(part) ?? [];
      return { command, printed };
    });
}

/** The text without the indentation that a block has in a list. */
export function dedented({ text }: Pick<Block, "text">): string {
  const depths = text.split("\n").flatMap((line) => (line.trim() === "" ? [] : line.search(/\S/)));
  const depth = Math.min(...depths);
  return text
    .split("\n")
    .map((line) => line.slice(depth))
    .join("\n");
}

/** The text of the only block of a document that contains `part`. Throws if there is none, or more than one. */
export function findBlock(file: string, part: string): string {
  const [block, ...others] = blocksOf(file).filter(({ text }) => text.includes(part));
  if (block === undefined || others.length > 0)
    throw new Error(`${file} needs exactly one block with ${part}`);
  return block.text;
}
