import type { Detours } from "./address.ts";
import type { Versions } from "./handshake.ts";
import type { Roster } from "./roster.ts";
import type { Secret } from "./secret.ts";
import type { TransportHandlers, TransportOptions, TransportSettings } from "./types.ts";

export interface Context {
  readonly clusterId: string;
  readonly self: TransportOptions["self"];
  readonly secret: Secret;
  readonly settings: TransportSettings;
  /** The protocol versions that this node accepts. The minimum rises with the cluster version. */
  versions: Versions;
  readonly roster: Roster;
  readonly detours?: Detours | undefined;
  /** The caller's handlers, wrapped so that they are not called after the transport is closed. */
  readonly handlers: TransportHandlers;
}
