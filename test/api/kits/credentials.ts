import type { Credentials } from "../../../src/node/access/index.ts";

export function local(token?: string): Credentials {
  return { token, isStranger: false };
}

export function stranger(token?: string): Credentials {
  return { token, isStranger: true };
}
