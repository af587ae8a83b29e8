/** The permissions of the page's token, so that the page offers only allowed actions. The nodes still check each request. */

import { useMemo } from "preact/hooks";
import type { NodeView, Rights } from "../../client/index.ts";
import { useAccess, useCluster } from "./services.ts";

type Permission = keyof Rights;
export type AnonymousFrom = NonNullable<NodeView["anonymousFrom"]>;

export interface Permissions {
  may(permission: Permission, key: string): boolean;
  /** The key prefixes for which the page has the permission. "" stands for all keys. */
  prefixes(permission: Permission): readonly string[];
  /** Whether the page may see the operations view. While it needs no token, it may. */
  readonly isOperator: boolean;
  /** Whether the page may list, create and revoke tokens. That always needs an operator's token. */
  readonly managesTokens: boolean;
  /** Whether the page may see any policy or subject. */
  readonly seesLimits: boolean;
  /** Whether the page has the `customers` permission, and at most `read` beside it. */
  readonly helpsOnlyCustomers: boolean;
}

/** The permissions that include each permission. */
const INCLUDED_IN: Readonly<Record<Permission, readonly Permission[]>> = {
  read: ["read"],
  increment: ["increment", "count", "write"],
  limit: ["limit", "count", "write"],
  count: ["count", "write"],
  write: ["write"],
  customers: ["customers", "policies"],
  policies: ["policies"],
  operate: ["operate"],
};

/** The widest `--anonymous-from` of the nodes that the page has heard from. */
export function useAnonymousFrom(): AnonymousFrom {
  return useCluster(({ nodes }) => {
    const values = nodes.map(({ report }) => report?.anonymousFrom);
    return (
      (["anywhere", "network", "loopback"] as const).find((value) => values.includes(value)) ?? "nowhere"
    );
  });
}

/** Undefined until a node has responded. */
export function usePermissions(): Permissions | undefined {
  const { caller } = useAccess();
  return useMemo(() => {
    if (caller === undefined) return undefined;
    const prefixes = (permission: Permission): string[] => [
      ...new Set(INCLUDED_IN[permission].flatMap((name) => caller.may[name] ?? [])),
    ];
    return {
      may: (permission, key) => prefixes(permission).some((prefix) => key.startsWith(prefix)),
      prefixes,
      isOperator: prefixes("operate").length > 0,
      managesTokens: caller.operator,
      seesLimits: prefixes("read").length + prefixes("customers").length > 0,
      helpsOnlyCustomers:
        prefixes("customers").length > 0 &&
        (["increment", "limit", "policies", "operate"] as const).every((name) => prefixes(name).length === 0),
    };
  }, [caller]);
}
