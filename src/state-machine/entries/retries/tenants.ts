/** Tenants: groups of clients whose idempotency keys and sessions are private. */

import { distinctChanges, type Operation } from "../operations/all.ts";
import type { Command } from "../operations/commands.ts";

/**
 * The default tenant of clients that may only increment. These clients are untrusted, and must not be able to occupy the
 * idempotency keys of applications.
 */
export const INCREMENT_TENANT = "increment-only";

/** The same for clients that may only check limits. These can open sessions, and must not reach those of applications. */
export const LIMIT_TENANT = "limit-only";

export function isRestrictedTenant(tenant: string | undefined): boolean {
  return tenant === INCREMENT_TENANT || tenant === LIMIT_TENANT;
}

/** A change of access can move a client between these tenants. Applications have no tenant by default. */
const DEFAULT_TENANTS: readonly (string | undefined)[] = [undefined, INCREMENT_TENANT, LIMIT_TENANT];

/**
 * The tenants in which an earlier attempt may have counted before a change of access, starting with `tenant` itself.
 * Empty if the request is confined to its tenant.
 */
export function earlierTenants(tenant: string | undefined, operation: Operation): (string | undefined)[] {
  if (!DEFAULT_TENANTS.includes(tenant) || operation.kind === "openSession") return [];
  // An application accepts a restricted client's outcome only for checks and adds. That includes large adds,
  // which a restricted token may send while access control is off.
  const isCounting =
    operation.kind === "limit" || distinctChanges(operation).some(({ kind }) => kind === "add");
  if (tenant === undefined && !isCounting) return [];
  return [tenant, ...DEFAULT_TENANTS.filter((other) => other !== tenant)];
}

/**
 * Separates the tenant from the idempotency key in a stored key. Neither may contain this character, so a stored key
 * belongs to exactly one tenant, or to none.
 */
const SEPARATOR = "\n";

const TENANT_NAME = /^[a-z0-9][a-z0-9._-]{0,63}$/;

export function tenantProblem(tenant: string): string | undefined {
  return TENANT_NAME.test(tenant)
    ? undefined
    : "must have 1 to 64 of a-z, 0-9, dot, _ and -, and begin with a letter or digit";
}

/** Returns the command as a command of `tenant`. A command that involves no idempotency key or session is unchanged. */
export function withTenant<T extends Command>(command: T, tenant: string | undefined): T {
  if (tenant === undefined) return command;
  const isAffected = command.idempotency !== undefined || command.operation.kind === "openSession";
  return isAffected ? { ...command, tenant } : command;
}

/** The key under which the outcome for a client's idempotency key is remembered. */
export function storedKey(key: string, tenant: string | undefined): string {
  return tenant === undefined ? key : tenant + SEPARATOR + key;
}

/** Returns why the command's tenant or idempotency key could reach another tenant's outcomes, or undefined. */
export function isolationProblem({ idempotency, tenant }: Command): string | undefined {
  if (idempotency?.kind === "key" && idempotency.key.includes(SEPARATOR))
    return "the idempotency key must not contain a line break";
  const problem = tenant === undefined ? undefined : tenantProblem(tenant);
  return problem === undefined ? undefined : `the tenant ${problem}`;
}
