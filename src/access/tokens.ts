/** Tokens, the rights of those who show none, and how both are kept as settings of the cluster. */

import { createHash, createHmac, randomBytes } from "node:crypto";
import { PERMISSIONS, type Permissions } from "./permissions.ts";

/** The setting of a token is this and its name. Only a hash of the token is in it. */
export const TOKEN_SETTING = "token:";
/** What those may do who show no token. Without it, everything. */
export const ACCESS_SETTING = "access";

export interface Token {
  readonly name: string;
  readonly hash: string;
  readonly may: Permissions;
  /** Unix ms. */
  readonly createdMs: number;
  readonly expiresMs?: number;
}

export interface AccessList {
  /** Undefined until access is required: then anybody may do everything. */
  readonly anyone: Permissions | undefined;
  /** By hash. */
  readonly tokens: ReadonlyMap<string, Token>;
}

/** Recognisable, so that programs that look for leaked secrets find it. */
export function newToken(): string {
  return `raftally_${randomBytes(32).toString("base64url")}`;
}

/** Who knows the secret of a cluster may do everything in it. The secret itself never goes to a port for clients. */
export function operatorToken(secret: string): string {
  return `raftally_operator_${createHmac("sha256", secret).update("raftally operator's token\n").digest("base64url")}`;
}

/**
 * With it, nodes pass on what their clients may do. It allows no more than counters need, because it goes to whatever URL a member
 * is said to have, and without https anybody on the way can read it.
 */
export function memberToken(operator: string): string {
  return `raftally_member_${createHmac("sha256", operator).update("raftally member's token\n").digest("base64url")}`;
}

/** Without salt: tokens are random, so nobody can try likely ones. */
export function hashOfToken(token: string): string {
  return createHash("sha256").update(token).digest("base64url");
}

/** Of the tokens that are derived from a secret. */
export const OPERATOR_NAME = "operator";
/** No token that somebody makes can have this name. */
export const MEMBER_NAME = "a member";

const NAME = /^[a-z0-9][a-z0-9._-]{0,63}$/;

/** What is wrong with the name of a token, or undefined. */
export function tokenNameProblem(name: string): string | undefined {
  if (name === OPERATOR_NAME) return "is taken: it is that of the token that comes from the secret";
  return NAME.test(name)
    ? undefined
    : "must have 1 to 64 of a-z, 0-9, dot, _ and -, and begin with a letter or digit";
}

export function encodeToken({ hash, may, createdMs, expiresMs }: Token): string {
  return JSON.stringify({
    hash,
    may,
    created: createdMs,
    ...(expiresMs === undefined ? {} : { ends: expiresMs }),
  });
}

export function encodePermissions(permissions: Permissions): string {
  return JSON.stringify({ may: permissions });
}

/** What cannot be read gives no right: a later version may have written it. */
export function accessOf(settings: ReadonlyMap<string, string>): AccessList {
  const tokens = new Map<string, Token>();
  for (const [name, text] of settings) {
    if (!name.startsWith(TOKEN_SETTING)) continue;
    const { hash, may, created, ends } = parseObject(text);
    if (typeof hash !== "string") continue;
    const createdMs = typeof created === "number" ? created : 0;
    const token = { name: name.slice(TOKEN_SETTING.length), hash, may: parsePermissions(may), createdMs };
    tokens.set(
      hash,
      ends === undefined ? token : { ...token, expiresMs: typeof ends === "number" ? ends : 0 },
    );
  }
  const anyone = settings.get(ACCESS_SETTING);
  return { anyone: anyone === undefined ? undefined : parsePermissions(parseObject(anyone)["may"]), tokens };
}

function parseObject(text: string): Record<string, unknown> {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : {};
  } catch {
    return {};
  }
}

function parsePermissions(value: unknown): Permissions {
  const given = typeof value === "object" && value !== null ? (value as Record<string, unknown>) : {};
  const known = PERMISSIONS.flatMap((permission) => {
    const prefixes = given[permission];
    const areStrings = Array.isArray(prefixes) && prefixes.every((prefix) => typeof prefix === "string");
    return areStrings ? [[permission, prefixes as string[]] as const] : [];
  });
  return Object.fromEntries(known);
}
