export const PERMISSIONS = [
  "read",
  "increment",
  "limit",
  "count",
  "write",
  "customers",
  "policies",
  "operate",
] as const;

/** The key prefixes for which each permission is granted. */
export type PermissionPrefixes = { readonly [Name in (typeof PERMISSIONS)[number]]?: readonly string[] };

/** Formats permissions as in `read, count stock:* sale:*`. A permission for all keys has no pattern. */
export function formatPermissions(permissions: PermissionPrefixes): string {
  const parts = Object.entries(permissions).flatMap(([right, prefixes]) => {
    if (prefixes.length === 0) return [];
    // Print no key pattern for `operate`. A token from an older version may have a key prefix for that permission, but
    // the prefix never had an effect.
    return right === "operate" || prefixes.includes("")
      ? [right]
      : [[right, ...prefixes.map((prefix) => `${prefix}*`)].join(" ")];
  });
  return parts.join(", ");
}
