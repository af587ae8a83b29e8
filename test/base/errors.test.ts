import { describe, expect, it } from "vitest";
import { assert, assertNever, defined, ERRORS, InvariantViolation } from "../../src/base/index.ts";

const ALL = Object.entries(ERRORS);

describe("the table of API errors", () => {
  it.each(ALL)("%s has an HTTP error or redirect status, and a full sentence as its title", (code, info) => {
    expect(code).toMatch(/^[A-Z]+(_[A-Z]+)*$/);
    expect(info.status === 307 || (info.status >= 400 && info.status < 600)).toBe(true);
    expect(info.title).toMatch(/^[A-Z].*\.$/);
  });

  it('uses the outcome "unknown" only with a 5xx status', () => {
    for (const [, info] of ALL)
      if (info.outcome === "unknown") expect(info.status).toBeGreaterThanOrEqual(500);
  });

  it("marks no 4xx error as retryable, except for 409 and 429", () => {
    // 409 is not about the request: it conflicts with what the cluster is doing just now. Nor is 429: too many came.
    const wrong = ALL.filter(
      ([, { status }]) => status >= 400 && status < 500 && ![409, 429].includes(status),
    );
    for (const [, info] of wrong) expect(info.retry).toBe(false);
  });

  it("marks every error that the state machine decides as not applied and not retryable", () => {
    for (const [, info] of ALL)
      if (info.byState) expect([info.outcome, info.retry]).toEqual(["not-applied", false]);
  });

  it("gives every error code a different title", () => {
    expect(new Set(ALL.map(([, info]) => info.title)).size).toBe(ALL.length);
  });
});

describe("assertions", () => {
  it("assert throws an InvariantViolation with the given message if the condition is false", () => {
    expect(() => assert(false, "the rule")).toThrow(new InvariantViolation("the rule"));
    expect(() => assert(true, "the rule")).not.toThrow();
  });

  it("defined() returns a falsy argument such as 0 unchanged, and throws if the argument is undefined", () => {
    expect(defined(0, "there")).toBe(0);
    expect(defined("", "there")).toBe("");
    expect(() => defined(undefined, "there")).toThrow(InvariantViolation);
  });

  it("assertNever throws, and shows the unexpected value", () => {
    expect(() => assertNever("odd" as never)).toThrow(/unreachable.*odd/);
  });
});
