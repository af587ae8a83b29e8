/** The interface of a fuzz target, and the rules for every input. */

import type { Prng } from "../../src/base/index.ts";

/** A broken rule. Any other error during an input counts as a crash. */
export class Fault extends Error {
  override readonly name: string = "Fault";
}

/** Throws a {@link Fault} with this message unless `condition` holds. */
export function demand(condition: boolean, rule: string): asserts condition {
  if (!condition) throw new Fault(rule);
}

/** The result of one input. */
export interface Verdict {
  readonly accepted: boolean;
  /** The reason of a refusal as the code reports it, or a word for what was accepted. */
  readonly why: string;
}

export function accepted(what: string): Verdict {
  return { accepted: true, why: what };
}

export function refused(why: string): Verdict {
  return { accepted: false, why };
}

/** A target that is ready for inputs. */
export interface Subject {
  /** Draws an input. Equal random numbers give equal inputs. */
  draw(prng: Prng): Buffer;
  /**
   * Feeds `input` to the real code and judges the result, which must depend only on the input.
   * @throws {Fault} if a rule is broken. Any other error is a crash of the code.
   */
  feed(input: Buffer): Verdict | Promise<Verdict>;
  /** Checks the state after all inputs, and releases all resources. @throws {Fault} */
  close(): Promise<void>;
}

/** A place where the product reads data from strangers or from a damaged disk. */
export interface Target {
  readonly name: string;
  /** The input and the rule, in one line. */
  readonly about: string;
  /** The number of inputs in a full `npm run fuzz`. */
  readonly inputs: number;
  /** The number of inputs in the test of this target. */
  readonly sample: number;
  /** Maximum time for an input, ms. */
  readonly msMax: number;
  /** Opens the target. Equal seeds give equal inputs. */
  open(seed: number): Promise<Subject>;
}

/** The seed of one input. Each input has its own random numbers, so that it can be repeated alone. */
export function seedOf(seed: number, name: string, ordinal: number): number {
  let mixed = seed >>> 0;
  for (let at = 0; at < name.length; at++) mixed = (Math.imul(mixed, 31) + name.charCodeAt(at)) >>> 0;
  return mixed + ordinal * 4_294_967_296;
}
