import { expect, it } from "vitest";
import { rateLimitHeaders } from "../../src/base/index.ts";

const ALLOWED = {
  allowed: true,
  limit: 100n,
  remaining: 37n,
  windowMs: 60_000,
  resetAfterMs: 3_001,
  retryAfterMs: 0,
};
const REFUSED = { ...ALLOWED, allowed: false, remaining: 0n };
const MINUTE = '"api";q=100;w=60';

it.each([
  ["the rate-limit headers round the time until the reset up", {}, MINUTE, '"api";r=37;t=4'],
  [
    "the RateLimit header of an allowed request caps a reset time of 119 s at the window of 60 s",
    { resetAfterMs: 119_000 },
    MINUTE,
    '"api";r=37;t=60',
  ],
  [
    "the RateLimit-Policy header rounds a window below one second up to one second",
    { windowMs: 10 },
    '"api";q=100;w=1',
    '"api";r=37;t=1',
  ],
  [
    "the rate-limit headers omit the reset time of a limit that never resets",
    { resetAfterMs: null },
    MINUTE,
    '"api";r=37',
  ],
  [
    "the RateLimit-Policy header of a concurrency limit has the unit concurrent-requests instead of a window",
    { windowMs: null },
    '"api";q=100;qu="concurrent-requests"',
    '"api";r=37;t=4',
  ],
  [
    "a request that can never be allowed, because it costs more than the whole limit, gets no Retry-After header",
    { ...REFUSED, retryAfterMs: null },
    MINUTE,
    '"api";r=0',
  ],
  [
    "the rate-limit headers clamp amounts to the integer range of HTTP structured fields",
    { limit: 2n ** 63n - 1n, remaining: 10n ** 15n },
    '"api";q=999999999999999;w=60',
    '"api";r=999999999999999;t=4',
  ],
])("%s", (_, fields, policy, state) => {
  expect(rateLimitHeaders("api", { ...ALLOWED, ...fields })).toEqual({
    "RateLimit-Policy": policy,
    RateLimit: state,
  });
});

it("the rate-limit headers of a rejected request report the full retry delay, even if it exceeds the window", () => {
  expect(rateLimitHeaders("api", { ...REFUSED, retryAfterMs: 70_001 })).toEqual({
    "RateLimit-Policy": MINUTE,
    RateLimit: '"api";r=0;t=71',
    "Retry-After": "71",
  });
});

it("the RateLimit header escapes quotes and backslashes in the policy name, and replaces unprintable characters with ?", () => {
  expect(rateLimitHeaders('a"\\\n😀', ALLOWED)["RateLimit"]).toBe('"a\\"\\\\??";r=37;t=4');
});
