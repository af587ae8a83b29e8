/**
 * Reads the catalogue of deliberate bugs, the documents in `catalogue/`.
 *
 * Each section is a mutant: a paragraph with the real bug that it stands for, a list of the tests and checkers that
 * must notice it, and diffs. The old text of a diff must occur exactly once in `src`, in any file and with any
 * indentation.
 */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

export interface Mutant {
  readonly name: string;
  /** The bug that it stands for, with its number in test/raft/bugs.ts if it has one. */
  readonly stands: string;
  /**
   * How the simulator may notice it: the beginning of an invariant's name (`I8`), `assert: ` or `error: ` with the
   * beginning of a message of the product, or `hang`. Empty if it does not.
   */
  readonly simulator: readonly string[];
  /** Tests that notice it, as `test/raft/log.test.ts > beginning of its title`. */
  readonly tests: readonly string[];
  /** Takes more than 20 s, so `--quick` skips it. */
  readonly slow: boolean;
  /** Why a mutant of Raft or the store risks no data, so that only a full run has to catch it. */
  readonly exemption: string | undefined;
  /** Why the change has no effect, for an equivalent mutant. */
  readonly proof: string | undefined;
  readonly changes: readonly Change[];
}

interface Change {
  readonly before: string;
  readonly after: string;
}

/** A section is malformed, or its text does not occur exactly once in the sources. */
class CatalogueError extends Error {
  override readonly name: string = "CatalogueError";
}

const FOLDER = new URL("catalogue/", import.meta.url);

/** @throws {CatalogueError} if a section is malformed. */
export function parseCatalogue(text: string): readonly Mutant[] {
  const sections = text.split(/^## /m).slice(1);
  return sections.map((section) => {
    const end = section.indexOf("\n");
    return parseMutant(section.slice(0, end).trim(), section.slice(end));
  });
}

function parseMutant(name: string, text: string): Mutant {
  const changes = [...text.matchAll(/^```diff\n(.*?)^```$/gms)].map(([, diff = ""]) =>
    parseChange(name, diff),
  );
  const [stands = "", ...others] = text
    .replace(/^```diff\n.*?^```$/gms, "")
    .split(/\n{2,}/)
    .map((paragraph) => paragraph.trim())
    .filter((paragraph) => paragraph !== "");
  const simulator: string[] = [];
  const tests: string[] = [];
  let slow = false;
  let exemption: string | undefined;
  let proof: string | undefined;
  for (const line of others.flatMap((paragraph) =>
    /^- /.test(paragraph) ? paragraph.split("\n") : [paragraph],
  )) {
    const [, kind, rest = ""] =
      /^(- simulator: |- slow$|- risks no data: (?=\S)|- (?=test\/)|Proof: )(.*)$/s.exec(line) ?? [];
    if (kind === "- simulator: ") simulator.push(rest);
    else if (kind === "- ") tests.push(rest);
    else if (kind === "- slow") slow = true;
    else if (kind === "- risks no data: ") exemption = rest;
    else if (kind === "Proof: ") proof = rest.replace(/\s+/g, " ");
    else throw new CatalogueError(`${name}: this line says nothing that is known: ${line}`);
  }
  if (stands === "" || /^- /.test(stands))
    throw new CatalogueError(`${name} does not say what it stands for`);
  if (changes.length === 0) throw new CatalogueError(`${name} plants nothing`);
  return { name, stands: stands.replace(/\s+/g, " "), simulator, tests, slow, exemption, proof, changes };
}

function parseChange(name: string, diff: string): Change {
  const lines = diff.replace(/\n$/, "").split("\n");
  const odd = lines.find((line) => !/^(?:[ +-]|$)/.test(line));
  if (odd !== undefined)
    throw new CatalogueError(`${name}: a line begins with neither space, - nor +: ${odd}`);
  const side = (without: string): string =>
    lines
      .filter((line) => !line.startsWith(without))
      .map((line) => line.slice(1))
      .join("\n");
  const change = { before: side("+"), after: side("-") };
  if (bare(change.before) === "") throw new CatalogueError(`${name} does not say where`);
  if (bare(change.before) === bare(change.after)) throw new CatalogueError(`${name} changes nothing`);
  return change;
}

/** All source files by path. */
export type Sources = ReadonlyMap<string, string>;

export function sourcesOf(root: string): Sources {
  const names = readdirSync(join(root, "src"), { recursive: true, encoding: "utf8" });
  const paths = names.filter((name) => name.endsWith(".ts")).map((name) => `src/${name}`);
  // The simulator takes its snapshots of this fake disk, and some mutants check that it would notice a wrong one.
  paths.push("test/state-machine/kits/memory-disk.ts");
  return new Map(paths.map((path) => [path, readFileSync(join(root, path), "utf8")]));
}

/**
 * Returns the changed files with their new text.
 * @throws {CatalogueError} unless each of its pieces stands in the sources exactly once.
 */
export function plant({ name, changes }: Pick<Mutant, "name" | "changes">, sources: Sources): Sources {
  const changed = new Map<string, string>();
  for (const { before, after } of changes) {
    const found = [...new Set([...changed.keys(), ...pathsWith(before, sources)])].flatMap((path) =>
      placesOf(before, changed.get(path) ?? sources.get(path) ?? "").map((place) => ({ path, ...place })),
    );
    const [place] = found;
    if (place === undefined || found.length > 1) {
      const where = found.map(({ path }) => path).join(", ");
      const problem =
        place === undefined ? "does not stand in the sources" : `stands in several places (${where})`;
      throw new CatalogueError(`${name}: this ${problem}:\n${before}`);
    }
    const text = changed.get(place.path) ?? sources.get(place.path) ?? "";
    changed.set(place.path, text.slice(0, place.start) + after.trim() + text.slice(place.end));
  }
  return changed;
}

interface Joined {
  readonly paths: readonly string[];
  /** Where each file ends in `text`. */
  readonly ends: readonly number[];
  readonly text: string;
}

const joined = new WeakMap<Sources, Joined>();

/** The files with this piece. One search in all of them is faster than one in each. */
function pathsWith(piece: string, sources: Sources): readonly string[] {
  let all = joined.get(sources);
  if (all === undefined) {
    let text = "";
    const ends = Array.from(sources.values(), (source) => {
      text += `${bare(source)}\n`;
      return text.length;
    });
    all = { paths: [...sources.keys()], ends, text };
    joined.set(sources, all);
  }
  const { paths, ends, text } = all;
  const found: string[] = [];
  const sought = bare(piece);
  for (let at = text.indexOf(sought); at !== -1;) {
    const file = ends.findIndex((end) => end > at);
    found.push(paths[file] ?? "");
    at = text.indexOf(sought, ends[file]);
  }
  return found;
}

function placesOf(piece: string, text: string): readonly { readonly start: number; readonly end: number }[] {
  const sought = bare(piece);
  const within = bare(text);
  if (!within.includes(sought)) return [];
  const offsets = offsetsOf(text);
  const places: { start: number; end: number }[] = [];
  for (let at = within.indexOf(sought); at !== -1; at = within.indexOf(sought, at + 1)) {
    places.push({ start: offsets[at] ?? 0, end: (offsets[at + sought.length - 1] ?? 0) + 1 });
  }
  return places;
}

const known = new Map<string, string>();

/** The text without white space and trailing commas. */
function bare(text: string): string {
  const found = known.get(text) ?? text.replace(/\s+/g, "").replace(/,(?=[)\]}])/g, "");
  known.set(text, found);
  return found;
}

const offsetsKnown = new Map<string, readonly number[]>();

/** The original offset of each character that {@link bare} keeps. */
function offsetsOf(text: string): readonly number[] {
  const known = offsetsKnown.get(text);
  if (known !== undefined) return known;
  const offsets: number[] = [];
  for (let offset = 0; offset < text.length; offset++) {
    const character = text.charAt(offset);
    if (/\s/.test(character)) continue;
    if (/[)\]}]/.test(character) && text.charAt(offsets.at(-1) ?? offset) === ",") offsets.pop();
    offsets.push(offset);
  }
  offsetsKnown.set(text, offsets);
  return offsets;
}

export function testOf(declared: string): { readonly file: string; readonly title: string } {
  const [file = "", ...title] = declared.split(" > ");
  return { file, title: title.join(" > ") };
}

/** `I1` does not declare `I12`. */
export function isDeclared(found: string, declared: string): boolean {
  if (!found.startsWith(declared)) return false;
  const next = found.charAt(declared.length);
  return !/\d$/.test(declared) || !/^\d/.test(next);
}

export function readDocument(name: string): readonly Mutant[] {
  return parseCatalogue(readFileSync(new URL(name, FOLDER), "utf8"));
}

/** All mutants, including equivalent ones. */
export const CATALOGUE: readonly Mutant[] = readdirSync(FOLDER)
  .filter((name) => name.endsWith(".md"))
  .sort()
  .flatMap(readDocument);

export const MUTANTS: readonly Mutant[] = CATALOGUE.filter(({ proof }) => proof === undefined);

/** Changes without an effect, with the proof. They are never planted. */
export const EQUIVALENTS: readonly Mutant[] = CATALOGUE.filter(({ proof }) => proof !== undefined);
