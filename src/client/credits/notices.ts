/** `client.notices`: the notices about thresholds, low or used-up credit, and refusals. */

import { PAGE_MAX } from "../../base/index.ts";
import type { Api } from "../connection/api.ts";
import { sleep } from "../connection/sleep.ts";
import { OPTIONS } from "../encoding/arguments.ts";
import { milliseconds } from "../encoding/checks.ts";
import * as endpoints from "../encoding/endpoints.ts";
import { Unavailable } from "../errors.ts";
import type { FollowOptions, Notice, NoticePage, NoticesOptions } from "./types.ts";

const POLL_MS = 1_000;

/** Lists the notices of the subjects for which the caller has the `read` or `customers` permission. */
export class Notices {
  readonly #api: Api;

  constructor(api: Api) {
    this.#api = api;
  }

  /** @throws {Refused} | {Unavailable}, or the signal's reason. */
  async page(options: NoticesOptions = {}): Promise<NoticePage> {
    OPTIONS.notices.check(options);
    return this.#api.call(endpoints.listNotices, options, { cursor: options.cursor });
  }

  /**
   * Yields each notice once and in order, and waits for more, even through an outage. Ends without an error when the signal aborts.
   * @throws {Refused} for example if the token is revoked.
   */
  async *follow(given: FollowOptions = {}): AsyncGenerator<Notice, void, void> {
    OPTIONS.followNotices.check(given);
    const { pollMs = POLL_MS, limit = PAGE_MAX, onGap, onUnavailable, signal, ...options } = given;
    milliseconds("pollMs", pollMs);
    const isAborted = (): boolean => signal?.aborted === true;
    const recover = async (error: unknown): Promise<undefined> => {
      if (isAborted()) return;
      if (!(error instanceof Unavailable)) throw error;
      await onUnavailable?.(error);
    };
    for (let { cursor } = options; !isAborted();) {
      const page = await this.page({ ...options, ...(signal && { signal }), limit, cursor }).catch(recover);
      if (page?.gap) await (onGap ?? warnOfGap)();
      for (const notice of page?.notices ?? []) if (!isAborted()) yield notice;
      cursor = page?.cursor ?? cursor;
      if (!page?.more) await sleep(pollMs, signal);
    }
  }
}

function warnOfGap(): void {
  console.warn("raftally: notices may be missing, because they were too old or the cluster was restored");
}
