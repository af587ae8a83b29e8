/** Reads docker-compose.yml. Variables in it take their default values. */

import { readFileSync } from "node:fs";
import { parse } from "yaml";

export interface Service {
  readonly image: string;
  readonly build?: string;
  readonly pull_policy?: string;
  readonly depends_on?: Readonly<Record<string, unknown>>;
  readonly command?: readonly string[];
  readonly user?: string;
  readonly restart?: string;
  readonly stop_grace_period?: string;
  readonly mem_limit?: string;
  readonly environment: Readonly<Record<string, string>>;
  /** HOST_ADDRESS:HOST_PORT:CONTAINER_PORT */
  readonly ports?: readonly string[];
  /** NAME:MOUNT_POINT */
  readonly volumes?: readonly string[];
  readonly networks?: { readonly default: { readonly aliases: readonly string[] } };
  /** `docker compose up` skips a service that has a profile. */
  readonly profiles?: readonly string[];
}

export interface Compose {
  readonly services: Readonly<Record<string, Service>>;
  readonly volumes: Readonly<Record<string, unknown>>;
}

/** Merges a service of an override file as Compose does: variables by their names, and volumes by their mount points. */
export function overrideService(base: Service, override: Partial<Service>): Service {
  const volumes = [...(base.volumes ?? []), ...(override.volumes ?? [])];
  return {
    ...base,
    ...override,
    environment: { ...base.environment, ...override.environment },
    volumes: [...new Map(volumes.map((volume) => [volume.split(":")[1], volume])).values()],
  };
}

/** @param variables - the environment of Compose. Other variables get their defaults. */
export function readCompose(variables: Readonly<Record<string, string>> = {}): Compose {
  const text = readFileSync(new URL("../../docker-compose.yml", import.meta.url), "utf8");
  const interpolate = (_key: unknown, value: unknown): unknown =>
    typeof value === "string"
      ? value.replace(
          /\$\{([A-Z_]+):-([^}]*)\}/g,
          (_, name: string, fallback: string) => variables[name] ?? fallback,
        )
      : value;
  return parse(text, interpolate, { merge: true }) as Compose;
}
