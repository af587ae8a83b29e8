/** `npm install` leaves a fresh clone as it was. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";

const ROOT = join(import.meta.dirname, "../../..");

type Packages = Readonly<Record<string, Readonly<Record<string, unknown>>>>;

function packagesIn(path: string): Packages {
  return (JSON.parse(readFileSync(join(ROOT, path), "utf8")) as { readonly packages: Packages }).packages;
}

it("the lock file matches npm's record of the installed packages, so that npm install does not change it", () => {
  const locked = packagesIn("package-lock.json");
  // npm writes down here what it has installed, in the form in which it would write the lock file.
  const installed = Object.entries(packagesIn("node_modules/.package-lock.json"));
  expect(installed.length).toBeGreaterThan(100);
  for (const [path, found] of installed) {
    // npm before 11.11 leaves `libc` out (github.com/npm/cli/pull/9025); with it a later one installs half as many binaries.
    const { libc, ...rest } = locked[path] ?? found;
    expect({ path, ...found }).toEqual({ path, ...rest, ...("libc" in found ? { libc } : {}) });
  }
});
