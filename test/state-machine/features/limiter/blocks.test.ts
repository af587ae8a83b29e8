/** `blockFor`, with the front end's choice between a read and a write. */

import { describe, expect, it } from "vitest";
import {
  check,
  putOverride,
  putPolicy,
  resetSubject,
  WINDOW_ALGORITHMS,
} from "../../generators/limiter-commands.ts";
import { nodeWith } from "../../kits/limiter-node.ts";

const MINUTE_MS = 60_000;
const BLOCK_MS = 15 * MINUTE_MS;

describe.each(WINDOW_ALGORITHMS)(
  "the lockout (blockFor) of a subject that has exceeded a %s rate limit",
  (algorithm) => {
    const settings = { max: 2n, algorithm, windowMs: MINUTE_MS, blockMs: BLOCK_MS };

    function blockedNode() {
      const node = nodeWith(settings);
      expect(node.count(2n)).not.toHaveProperty("blockedUntil");
      const until = node.time + BLOCK_MS;
      expect(node.count()).toMatchObject({ retryAfterMs: BLOCK_MS, blockedUntil: until, resetAt: until });
      return node;
    }

    it("refuses only the blocked subject, up to the last ms of the lockout", () => {
      const node = blockedNode();
      node.time += BLOCK_MS - 1;
      expect(node.count()).toMatchObject({ isExceeded: true, used: 0n, retryAfterMs: 1 });
      expect(node.count(1n, "y").isExceeded).toBe(false);
      node.time += 1;
      expect(node.count(2n).isExceeded).toBe(false);
    });

    it("is not extended by further refused calls, which write no log entry", () => {
      const node = blockedNode();
      const { entries, time } = node;
      for (const passedMs of [1, 2, 5 * MINUTE_MS]) {
        node.time = time + passedMs;
        expect(node.count().retryAfterMs).toBe(BLOCK_MS - passedMs);
      }
      expect(node.entries).toBe(entries);
    });

    it("starts again if the subject exceeds the limit after the first lockout has ended", () => {
      const node = blockedNode();
      node.time += BLOCK_MS;
      node.count(2n);
      node.count();
      node.time += 5 * MINUTE_MS;
      expect(node.count().retryAfterMs).toBe(10 * MINUTE_MS);
    });

    it("is lifted by a reset of the subject's usage, but not by a refund or a higher limit", () => {
      const node = blockedNode();
      expect(node.count(-2n).isExceeded).toBe(false);
      node.apply(putOverride("p", "x", { max: 9n }));
      expect(node.count().isExceeded).toBe(true);
      node.run(resetSubject("p", "x"));
      expect(node.count().isExceeded).toBe(false);
    });

    it("is shortened to 2 minutes if the policy's blockFor is lowered from 15 to 2 minutes", () => {
      const node = blockedNode();
      node.apply(putPolicy("p", { ...settings, blockMs: 2 * MINUTE_MS }));
      expect(node.count().retryAfterMs).toBe(2 * MINUTE_MS);
    });

    it("reports the limit's own retryAfterMs if that is longer than the lockout", () => {
      const node = nodeWith({ ...settings, blockMs: 1 });
      node.count(2n);
      expect(node.count(2n).retryAfterMs).toBe(MINUTE_MS);
    });

    it("is not started by a dry run, by a call with a cost of 0, or by a limit that is not enforced", () => {
      const node = nodeWith({ ...settings, enforce: false });
      expect(node.count(3n)).not.toHaveProperty("blockedUntil");
      node.apply(putPolicy("p", { ...settings, max: 1n }));
      expect(node.count(0n).isExceeded).toBe(true);
      expect(node.preview(1n).isExceeded).toBe(true);
      node.time += 2 * MINUTE_MS;
      expect(node.count().isExceeded).toBe(false);
    });

    it("does not start if only another limit refuses the call", () => {
      const node = nodeWith(settings);
      node.apply(putPolicy("none", { max: 0n, windowMs: MINUTE_MS }));
      node.run(check(...["p", "none"].map((policy) => ({ policy, subject: "x", cost: 1n }))));
      expect(node.count().isExceeded).toBe(false);
    });
  },
);
