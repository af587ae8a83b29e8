/** Operators who race to add, rotate, retry and remove one webhook, and who repeat their rotations. */

import type { Prng } from "../../../src/base/index.ts";
import {
  parseWebhooks,
  type ReadResult,
  replaceWebhook,
  type StoredWebhook,
  WEBHOOK_SETTING,
  type WriteResult,
  withRetry,
  withRotation,
} from "../../../src/node/service/index.ts";
import type { SetSetting } from "../../../src/state-machine/index.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Profile } from "../engine/profile.ts";
import type { Standing } from "../engine/standing.ts";
import { Violation } from "../engine/violation.ts";

const NAME = "spare";
const ROUND_MS_MAX = 400;

interface OperatorsOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly profile: Profile;
  readonly standing: Standing;
}

export function startWebhookOperators({ queue, prng, profile, standing }: OperatorsOptions): void {
  // The model: no registration recurs, so each is replaced at most once. A rotation takes effect once in each webhook.
  const happened = new Set<string>();
  let serial = 0;
  const write = (operation: SetSetting, ...effects: string[]): void =>
    standing.leader?.request(
      (id) => ({ kind: "write", id, command: { operation } }),
      (answer) => {
        const result = answer as WriteResult;
        if (result.kind !== "applied" || result.outcome.kind !== "done") return;
        for (const effect of effects) {
          if (happened.has(effect)) throw new Violation("a webhook changes once", `${effect} twice`);
          happened.add(effect);
        }
      },
    );
  const add = (): void => {
    const value = JSON.stringify({ id: `s${++serial}`, name: NAME, url: "", from: 0, secret: "" });
    write({ kind: "setting", name: WEBHOOK_SETTING + NAME, value, ifAbsent: true });
  };
  const change = (stored: StoredWebhook): void => {
    const [{ webhook, text }, id] = [stored, prng.pick(["a", "b", "c"])];
    const rotated = withRotation(webhook, { id, secret: `${++serial}`, until: 0 });
    const next = prng.pick([rotated, rotated, rotated, withRetry(webhook), undefined]);
    const effects = next === rotated ? [`${id} has rotated ${webhook.id}`] : [];
    if (next !== webhook) write(replaceWebhook(stored, next), `${text} was replaced`, ...effects);
  };
  const round = (): void => {
    if (queue.now > profile.faultyMs) return;
    for (let operator = 0; operator < profile.webhookOperators; operator++)
      standing.leader?.request(
        (id) => ({ kind: "read", id, query: { kind: "settings" }, consistency: "linearizable" }),
        (answer) => {
          const read = answer as ReadResult;
          if (read.kind !== "answer" || read.answer.kind !== "settings" || queue.now > profile.faultyMs)
            return;
          const stored = parseWebhooks(read.answer.settings).find(({ webhook }) => webhook.name === NAME);
          queue.after(5 * prng.real(), () => (stored === undefined ? add() : change(stored)));
        },
      );
    queue.after(prng.real() * ROUND_MS_MAX, round);
  };
  if (profile.webhookOperators > 0) round();
}
