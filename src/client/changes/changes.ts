/** `client.changes`: who has changed a rule, a plan, a grant or a setting, and when. */

import { PAGE_MAX } from "../../base/index.ts";
import { OPTIONS } from "../encoding/arguments.ts";
import { formatCount, formatQuery } from "../encoding/checks.ts";
import * as wire from "../encoding/wire.ts";
import { decoder, type Requests } from "../limiter/policies.ts";
import type { ChangePage, ChangeRecord, ChangesOptions } from "./types.ts";

const decodePage = decoder(wire.ChangeRecords);

/**
 * Lists a change if the caller has the `read` or `customers` permission for the prefix `POLICY:` of each policy in it. The
 * changes of tokens and other settings need `operate`. Each method throws `Refused` or `Unavailable`.
 */
export class Changes {
  readonly #requests: Requests;

  constructor(requests: Requests) {
    this.#requests = requests;
  }

  async page(options: ChangesOptions = {}): Promise<ChangePage> {
    OPTIONS.changes.check(options);
    const { subject, policy, kind = [], limit, cursor } = options;
    const query = new URLSearchParams(
      formatQuery({ subject, policy, limit: formatCount("limit", limit), cursor }),
    );
    for (const one of [kind].flat()) query.append("kind", one);
    const request = { method: "GET", path: `/v1/changes?${query}`.replace(/\?$/, ""), headers: {} } as const;
    const { changes, next } = await this.#requests.read(request, options, decodePage);
    return { changes, cursor: next };
  }

  /** Iterates over the changes of all pages, newest first. */
  async *list(options: ChangesOptions = {}): AsyncGenerator<ChangeRecord, void, void> {
    OPTIONS.changes.check(options);
    let { cursor } = options;
    do {
      const page = await this.page({ ...options, limit: options.limit ?? PAGE_MAX, cursor });
      yield* page.changes;
      cursor = page.cursor;
    } while (cursor !== undefined);
  }
}
