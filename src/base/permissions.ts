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
