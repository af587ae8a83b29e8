import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { PERMISSIONS } from "../../../src/base/index.ts";
import {
  decodePermissions,
  encodePermissions,
  narrowAccess,
  type Permission,
  type Permissions,
  unmet,
} from "../../../src/node/access/index.ts";
import { cases } from "../../support/cases.ts";

const PREFIXES = ["", "a", "b", "aa", "ab", "ba", "aab"];
const KEYS = [...PREFIXES, "c", "ac", "bb", "aaa", "aba", "baa", "aabb"];

/** The permissions that allow what each permission allows, as the manual lists them. */
const GIVEN_BY: Readonly<Record<Permission, readonly Permission[]>> = {
  read: ["read"],
  increment: ["increment", "count", "write"],
  limit: ["limit", "count", "write"],
  count: ["count", "write"],
  write: ["write"],
  customers: ["customers", "policies"],
  policies: ["policies"],
  operate: ["operate"],
};

const REQUESTS = PERMISSIONS.flatMap((permission) => KEYS.map((start) => ({ permission, start })));

const permissions: fc.Arbitrary<Permissions> = fc.dictionary(
  fc.constantFrom(...PERMISSIONS),
  fc.array(fc.constantFrom(...PREFIXES), { maxLength: 3 }),
  { maxKeys: 5 },
);

/** The model: the requests that every one of the settings allows. */
function listAllowedByAll(settings: readonly Permissions[]): typeof REQUESTS {
  return REQUESTS.filter(({ permission, start }) =>
    settings.every((may) =>
      GIVEN_BY[permission].some((given) => may[given]?.some((prefix) => start.startsWith(prefix))),
    ),
  );
}

describe("narrowing the access of anonymous clients", () => {
  it("allows exactly the requests that all settings allow, and keeps a setting that loses nothing", async () => {
    await fc.assert(
      fc.property(permissions, fc.array(permissions, { minLength: 1, maxLength: 2 }), (own, later) => {
        const text = encodePermissions(own);
        const narrowed = later.map(encodePermissions).reduce<string | undefined>(narrowAccess, text) ?? "";
        const result = decodePermissions(narrowed);
        const expected = listAllowedByAll([own, ...later]);
        expect(REQUESTS.filter((need) => unmet(result, [need]) === undefined)).toEqual(expected);
        expect(narrowed === text).toBe(expected.length === listAllowedByAll([own]).length);
      }),
      { numRuns: cases(1_000) },
    );
  });

  it("gives the narrower permission for the longer prefix, even if they come from different settings", () => {
    const narrowed = narrowAccess(encodePermissions({ write: ["ab"] }), encodePermissions({ count: ["a"] }));
    expect(narrowed).toBe(encodePermissions({ count: ["ab"] }));
  });

  it("allows nothing if only one side has a setting, because strangers had no permission on the other", () => {
    const views = encodePermissions({ increment: ["views:"] });
    expect(narrowAccess(undefined, views)).toBe(encodePermissions({}));
    expect(narrowAccess(views, undefined)).toBe(encodePermissions({}));
  });

  it("leaves the decision to --anonymous-from if neither side has a setting", () => {
    expect(narrowAccess(undefined, undefined)).toBeUndefined();
  });

  it("allows nothing if a later setting cannot be parsed", () => {
    expect(narrowAccess(encodePermissions({ read: [""] }), "from a later version")).toBe(
      encodePermissions({}),
    );
  });
});
