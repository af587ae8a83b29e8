/** Shrinks and simplifies an input that breaks a rule, as long as it still breaks the same rule. */

/** Returns whether an input still fails in the same way. */
export type Fails = (input: Buffer) => Promise<boolean>;

export interface ShrinkLimits {
  readonly triesMax: number;
  readonly msMax: number;
}

/**
 * Removes parts, the largest first, and then sets bytes to zero. It ends when nothing helps any more or a limit is
 * reached.
 */
export async function shrink(input: Buffer, fails: Fails, limits: ShrinkLimits): Promise<Buffer> {
  const deadline = performance.now() + limits.msMax;
  let tries = 0;
  const still = async (candidate: Buffer): Promise<boolean> => {
    tries += 1;
    return await fails(candidate);
  };
  const isOver = (): boolean => tries >= limits.triesMax || performance.now() > deadline;
  let best = input;
  for (let part = Math.max(1, best.length >> 1); part >= 1 && !isOver();) {
    const shorter = await withoutPart(best, part, { still, isOver });
    if (shorter === undefined) part >>= 1;
    else best = shorter;
    part = Math.min(part, Math.max(best.length, 1));
  }
  for (let at = 0; at < best.length && !isOver(); at++) {
    if (best[at] === 0) continue;
    const plainer = Buffer.from(best);
    plainer[at] = 0;
    if (await still(plainer)) best = plainer;
  }
  return best;
}

/** Returns the input without one part of this length, if it still fails then. */
async function withoutPart(
  input: Buffer,
  part: number,
  { still, isOver }: { still: Fails; isOver: () => boolean },
): Promise<Buffer | undefined> {
  for (let at = 0; at < input.length && !isOver(); at += part) {
    const candidate = Buffer.concat([input.subarray(0, at), input.subarray(at + part)]);
    if (await still(candidate)) return candidate;
  }
  return undefined;
}

/** The kind of a failure. Failures of the same kind count as the same. */
export function kindOf(what: string): string {
  return what.replace(/[0-9]+/g, "#").slice(0, 120);
}
