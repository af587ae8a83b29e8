import type { Api } from "../connection/api.ts";
import * as endpoints from "../encoding/endpoints.ts";
import type { EraseOptions, Erasure } from "./types.ts";

/** Repeats the same request until the node has found nothing more to erase. */
export async function erase(api: Api, subject: string, options: EraseOptions): Promise<Erasure> {
  for (let first: Erasure | undefined; ;) {
    const given = { names: [subject], hasBegun: first !== undefined };
    const { done, ...found } = await api.call(endpoints.eraseSubject, options, given);
    // An erasure that finds nothing is done at once, so the first `changed` holds for all requests.
    first ??= found;
    if (done) return { ...first, missing: found.missing };
    options.onProgress?.(found);
  }
}
