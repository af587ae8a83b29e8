/**
 * A case: a seed, reduced to what is needed to show a bug. Cases that have found a bug are files in `test/sim/corpus`
 * and run with all tests.
 */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { FaultId } from "../engine/faults.ts";
import { type Profile, RUN_LENGTHS, type RunLength } from "../engine/profile.ts";
import { World, type WorldOptions } from "../engine/world.ts";
import { calm, FEATURES } from "./features.ts";

export interface Case {
  readonly seed: number;
  /** Overrides the length that the seed draws. */
  readonly length?: RunLength;
  /** A description of what it showed. */
  readonly showed?: string;
  /** The checker that failed. */
  readonly invariant?: string;
  /** Parts of the profile. Features that are not listed are off. Undefined for the profile that the seed draws. */
  readonly profile?: Partial<Profile>;
  /** The faults that happen; undefined for all. */
  readonly faults?: readonly FaultId[];
}

const FIELDS = ["seed", "length", "showed", "invariant", "profile", "faults"];

/** Creates the world of a case. */
export function worldOf({ seed, length, profile, faults }: Case, options: WorldOptions = {}): World {
  const drawn: WorldOptions = length === undefined ? {} : { length };
  return new World(seed, {
    ...options,
    ...drawn,
    ...(profile === undefined ? {} : { profile: { ...calm(new World(seed, drawn).profile), ...profile } }),
    ...(faults === undefined ? {} : { only: new Set(faults) }),
  });
}

/** @throws {Error} with the reason if this is not a case. */
export function parseCase(text: string): Case {
  const parsed: unknown = JSON.parse(text);
  if (typeof parsed !== "object" || parsed === null) throw new Error("a case is an object");
  const one = parsed as Record<keyof Case, unknown>;
  const unknown = Object.keys(one).filter((name) => !FIELDS.includes(name));
  if (unknown.length > 0) throw new Error(`a case has no ${unknown.join(", ")}`);
  if (!Number.isSafeInteger(one.seed)) throw new Error("a case has a seed, which is a whole number");
  if (one.length !== undefined && !RUN_LENGTHS.some((length) => length === one.length)) {
    throw new Error(`a run has no length ${String(one.length)}`);
  }
  if (one.profile !== undefined) {
    const strange = Object.keys(one.profile as object).filter((name) => !Object.hasOwn(FEATURES, name));
    if (strange.length > 0) throw new Error(`a profile has no ${strange.join(", ")}`);
  }
  if (one.faults !== undefined) {
    const isId = (id: unknown): boolean => typeof id === "string" && /^[a-z]+ [1-9][0-9]*$/.test(id);
    if (!Array.isArray(one.faults) || !one.faults.every(isId)) {
      throw new Error('faults are a list of names like "crash 3"');
    }
  }
  return parsed as Case;
}

/** The text of a case for a file. Features that are off are left out. */
export function formatCase({ seed, length, showed, invariant, profile, faults }: Case): string {
  const on = profile === undefined ? undefined : Object.fromEntries(Object.entries(profile).filter(isOn));
  return `${JSON.stringify({ seed, length, showed, invariant, profile: on, faults }, undefined, 2)}\n`;
}

function isOn([name, value]: readonly [string, unknown]): boolean {
  const off = Object.hasOwn(FEATURES, name) ? FEATURES[name as keyof Profile] : "size";
  return off === "size" || JSON.stringify(off[name as keyof Profile]) !== JSON.stringify(value);
}

/** All cases of a directory with their file names. @throws {Error} with the name of an invalid file. */
export function readCorpus(directory: string): readonly { readonly name: string; readonly case: Case }[] {
  const names = readdirSync(directory).filter((name) => name.endsWith(".json"));
  return names.sort().map((name) => {
    try {
      return { name, case: parseCase(readFileSync(join(directory, name), "utf8")) };
    } catch (error) {
      throw new Error(`${name}: ${error instanceof Error ? error.message : String(error)}`, { cause: error });
    }
  });
}
