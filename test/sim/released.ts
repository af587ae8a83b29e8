/** The released version of the core, read from the history of this repository. */

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { defined } from "../../src/base/index.ts";
import type { Effects, NodeEvent, NodeReducer, Response } from "../../src/node/index.ts";
import type { BundleResult, WriteResult } from "../../src/node/service/index.ts";
import {
  type Bundle,
  type Command,
  decodePayload,
  type Item,
  joinBundles,
  packOutcomes,
  unpackOutcomes,
} from "../../src/state-machine/index.ts";
import { decodeValid } from "../state-machine/generators/commands.ts";
import { checkOutRelease } from "../support/released.ts";

/** Up to release 1.0.1, `takeEffects` has the name `drain`. */
export type ReleasedReducer = new (
  ...options: ConstructorParameters<typeof NodeReducer>
) => NodeReducer & { drain(nowMs: number): Effects };

/**
 * Returns the reducer of the release.
 * @throws {Error} if this clone does not contain the release.
 */
export async function releasedReducer(): Promise<typeof NodeReducer> {
  const folder = checkOutRelease();
  const module: unknown = await import(pathToFileURL(join(folder, "src/node/reducer.ts")).href);
  return bundled((module as { readonly NodeReducer: ReleasedReducer }).NodeReducer);
}

/**
 * The release takes commands instead of bundles, and unpacked outcomes. This adapter is for runs with one client, whose
 * bundles have one command each.
 */
function bundled(released: ReleasedReducer): typeof NodeReducer {
  return class extends released {
    /** The items of each entry whose outcomes have been requested and have not arrived yet, oldest first. */
    readonly #awaited: (readonly Item[])[] = [];

    override step(event: NodeEvent, nowMs: number): void {
      if (event.kind === "applied") {
        const outcomes = event.applied.outcomes.map((packed) =>
          unpackOutcomes(packed, defined(this.#awaited.shift(), "test: outcomes were requested")),
        );
        return super.step(
          { ...event, applied: { ...event.applied, outcomes } } as unknown as NodeEvent,
          nowMs,
        );
      }
      if (event.kind !== "write") return super.step(event, nowMs);
      const { id, bundle } = event;
      super.step({ kind: "write", id, command: onlyCommand(bundle) } as unknown as NodeEvent, nowMs);
    }

    override takeEffects(nowMs: number): Effects {
      const effects = this.drain(nowMs);
      for (const entry of effects.apply?.wantOutcomes ? effects.apply.entries : [])
        if (entry.kind === "command") this.#awaited.push(decodeValid(entry.data).items);
      return { ...effects, forward: [], loadEntries: [], responses: effects.responses.map(bundledResponse) };
    }

    override abandon(): readonly Response[] {
      return super.abandon().map(bundledResponse);
    }
  };
}

function onlyCommand(bundle: Bundle): Command {
  const [item] = decodePayload(joinBundles({ elapsed: 0 }, [bundle])).items;
  if (bundle.commands !== 1 || item === undefined || item.kind === "invalid")
    throw new Error("test: one command each");
  return item.kind === "command" ? item.command : { operation: { kind: "add", key: item.key, by: item.by } };
}

function bundledResponse(response: Response): Response {
  if (response.kind !== "write") return response;
  const result = response.result as BundleResult | WriteResult;
  if (!("outcome" in result)) return response;
  const { outcome, ...rest } = result;
  return { ...response, result: { ...rest, outcomes: packOutcomes([{ kind: "command", outcome }]) } };
}
