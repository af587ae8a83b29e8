/** `client.changes`: who has changed a rule, a plan, a grant or a setting, and when. */

import { PAGE_MAX } from "../../base/index.ts";
import type { Api } from "../connection/api.ts";
import { followCursor } from "../connection/pages.ts";
import { OPTIONS } from "../encoding/arguments.ts";
import * as endpoints from "../encoding/endpoints.ts";
import type { ChangePage, ChangeRecord, ChangesOptions } from "./types.ts";

/**
 * Lists a change if the caller has the `read` or `customers` permission for the prefix `POLICY:` of each policy in it. The
 * changes of tokens and other settings need `operate`. Each method throws `Refused` or `Unavailable`.
 */
export class Changes {
  readonly #api: Api;

  constructor(api: Api) {
    this.#api = api;
  }

  async page(options: ChangesOptions = {}): Promise<ChangePage> {
    OPTIONS.changes.check(options);
    return this.#api.page(endpoints.listChanges, options, { cursor: options.cursor });
  }

  /** Iterates over the changes of all pages, newest first. */
  async *list(options: ChangesOptions = {}): AsyncGenerator<ChangeRecord, void, void> {
    OPTIONS.changes.check(options);
    const limit = options.limit ?? PAGE_MAX;
    const pages = followCursor((cursor) => this.page({ ...options, limit, cursor }), options.cursor);
    for await (const page of pages) yield* page.changes;
  }
}
