/** The suffix of a test file sets its tier, which is also its vitest project. See docs/internals/testing.md. */

import { globSync } from "node:fs";
import { ROOT } from "./build-once.ts";

export const TIERS = ["quick", "slow", "long"] as const;

export type Tier = (typeof TIERS)[number];

/** Installed packages contain test files too. */
const INSTALLED = "test/**/node_modules/**";

export const TIER_PATTERNS: Readonly<Record<Tier, { include: string[]; exclude: string[] }>> = {
  quick: { include: ["test/**/*.test.ts"], exclude: ["test/**/*.{slow,long}.test.ts", INSTALLED] },
  slow: { include: ["test/**/*.slow.test.ts"], exclude: [INSTALLED] },
  long: { include: ["test/**/*.long.test.ts"], exclude: [INSTALLED] },
};

export function listTestFiles(tier: Tier): readonly string[] {
  const { include, exclude } = TIER_PATTERNS[tier];
  return globSync(include, { cwd: ROOT, exclude }).sort();
}
