/** Decides which tokens, permissions and webhooks a restored cluster gets. The store creates its data directory. */

import { decodePermissions, narrowAccess, type Permissions } from "../../node/access/index.ts";
import { WEBHOOK_SETTING, WEBHOOK_SETTINGS } from "../../node/service/index.ts";
import { ACCESS_SETTING, TOKEN_SETTING } from "../../state-machine/index.ts";
import {
  type RestoredSource,
  type RestoreOptions,
  restoreBackup,
  type SourceListener,
  type UnpackedPoint,
} from "../../store/index.ts";
import { findLaterChanges } from "./later-changes.ts";

interface ClusterOptions extends Omit<RestoreOptions, "withoutSettings" | "amend"> {
  readonly withoutTokens?: boolean;
  readonly withoutWebhooks?: boolean;
}

/** How a restore has treated the changes after its point. */
interface LaterEffects {
  /** The subjects whose erasure is undone, escaped. */
  readonly subjects: readonly string[];
  /** The tokens that existed at the point, and stay revoked. */
  readonly tokens: readonly string[];
  /** The new value of `ACCESS_SETTING`, if a later value has taken permissions away. */
  readonly access: string | undefined;
}

export interface RestoredCluster extends RestoredSource {
  /** Undefined without `until`. */
  readonly later: Omit<LaterEffects, "access"> | undefined;
  /** The permissions that anonymous clients keep, if they have lost any. */
  readonly narrowedAccess: Permissions | undefined;
  /** The number of the source's tokens that are not known to be revoked, even with `withoutTokens`. */
  readonly tokens: number;
  /** The names of the source's webhooks, even with `withoutWebhooks`. */
  readonly webhooks: readonly string[];
}

/** Throws like {@link restoreBackup}. */
export async function restoreCluster({
  withoutTokens,
  withoutWebhooks,
  ...options
}: ClusterOptions): Promise<RestoredCluster> {
  const withoutSettings = [
    ...(withoutTokens ? [TOKEN_SETTING] : []),
    ...(withoutWebhooks ? [WEBHOOK_SETTINGS] : []),
  ];
  let later: LaterEffects | undefined;
  const amend: RestoreOptions["amend"] = async (unpacked) => {
    later = await findLaterEffects(unpacked, options.listener);
    const settings = new Map<string, string | undefined>(
      later.tokens.map((name) => [TOKEN_SETTING + name, undefined]),
    );
    if (later.access !== undefined) settings.set(ACCESS_SETTING, later.access);
    return { settings, undone: { erasures: later.subjects.length, revocations: 0 } };
  };
  const restored = await restoreBackup({ ...options, withoutSettings, ...(options.until && { amend }) });
  return {
    ...restored,
    later,
    narrowedAccess: later?.access === undefined ? undefined : decodePermissions(later.access),
    tokens: listNames(restored.settings, TOKEN_SETTING).length - (later?.tokens.length ?? 0),
    webhooks: listNames(restored.settings, WEBHOOK_SETTING),
  };
}

async function findLaterEffects(
  unpacked: UnpackedPoint,
  listener: SourceListener | undefined,
): Promise<LaterEffects> {
  const { settings } = unpacked;
  const changes = await findLaterChanges(unpacked, listener);
  const own = settings.get(ACCESS_SETTING);
  const access = changes.access.reduce(narrowAccess, own);
  return {
    subjects: changes.subjects,
    tokens: listNames([...settings.keys()], TOKEN_SETTING).filter((name) => changes.tokens.includes(name)),
    access: access === own ? undefined : access,
  };
}

function listNames(settings: readonly string[], prefix: string): string[] {
  return settings.flatMap((name) => (name.startsWith(prefix) ? name.slice(prefix.length) : []));
}
