/** Assertions. They stay on in production: a process with a broken invariant must stop. */

/** Never catch this to continue: the process must exit. */
export class InvariantViolation extends Error {
  override readonly name: string = "InvariantViolation";
}

/**
 * Throws an {@link InvariantViolation} unless `condition` holds.
 * @param rule - a string literal that states the invariant. Building a message from values would take five times as long
 * as testing the condition.
 */
export function assert(condition: boolean, rule: string): asserts condition {
  if (!condition) throw new InvariantViolation(rule);
}

/** For the default of an exhaustive switch: the call does not compile while a case is missing. */
export function assertNever(value: never): never {
  throw new InvariantViolation(`unreachable: unexpected value ${JSON.stringify(value)}`);
}

/** Returns `value`, which must not be undefined. */
export function defined<T>(value: T | undefined, rule: string): T {
  if (value === undefined) throw new InvariantViolation(rule);
  return value;
}
