/**
 * An operator who changes the anonymous rule between the attempts of each write, and clients who replace their tokens.
 * Every other attempt of a token holder is a stranger's. The product derives the tenant of each attempt, and `exactlyOnce`
 * counts the attempts of all tenants together.
 */

import { assert, type Prng } from "../../../src/base/index.ts";
import { CLOSED, makeCaller } from "../../../src/node/access/authenticator.ts";
import { encodePermissions, type Permissions, unmet } from "../../../src/node/access/index.ts";
import { COUNT_ANY_KEY } from "../../../src/node/access/permissions.ts";
import type { WriteResult } from "../../../src/node/service/index.ts";
import { ACCESS_SETTING, type Command, withTenant } from "../../../src/state-machine/index.ts";
import { add, asRetry, command, keyed, setting } from "../../state-machine/generators/commands.ts";
import { MOVING_KEY_PREFIX } from "../checkers/exactly-once.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Profile } from "../engine/profile.ts";
import type { Standing } from "../engine/standing.ts";

const RULES: readonly (Permissions | undefined)[] = [undefined, { increment: [""] }, { count: [""] }];
const HOLDERS = [{}, { name: "gateway", may: { limit: [""] } }, { name: "app", may: { count: [""] } }];
const RETRIES = 2;

interface AccessChangesOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly profile: Profile;
  readonly standing: Standing;
}

export function startAccessChanges({ queue, prng, profile, standing }: AccessChangesOptions): void {
  const sent: Command[] = [];
  let latest = 0;
  let attempts = 0;
  const attempt = (anyone: Permissions | undefined, accessVersion: number): void => {
    // Two changes can share an entry, and no front end sees the rule between them.
    if (accessVersion <= latest) return;
    latest = accessVersion;
    const first = command(add("moving"), keyed(MOVING_KEY_PREFIX + sent.length));
    for (const request of [first, ...sent.slice(-RETRIES).map(asRetry)]) {
      const holder = prng.pick(HOLDERS);
      const isStranger = holder.name !== undefined && attempts++ % 2 === 1;
      const rules = isStranger && anyone === undefined ? CLOSED : { anyone, tokens: new Map() };
      const { tenant, permissions } = makeCaller(holder, rules, accessVersion);
      const mayCount = unmet(permissions, [COUNT_ANY_KEY]) === undefined;
      const isGranted = anyone === undefined ? !isStranger : anyone.count !== undefined;
      assert(
        mayCount === (isGranted || holder.name === "app"),
        "sim: a caller has the permissions of the model",
      );
      // A first attempt may arrive after its retry.
      queue.after(prng.real() * prng.pick([1, 1, profile.accessEveryMs]), () =>
        standing.leader?.request(
          (id) => ({ kind: "write", id, command: withTenant(request, tenant), accessVersion }),
          () => undefined,
        ),
      );
    }
    sent.push(first);
  };
  const changeRule = (): void => {
    if (queue.now > profile.faultyMs) return;
    const anyone = prng.pick(RULES);
    const operation = setting(ACCESS_SETTING, anyone && encodePermissions(anyone));
    standing.leader?.request(
      (id) => ({ kind: "write", id, command: { operation } }),
      (answer) => {
        const result = answer as WriteResult;
        if (result.kind === "applied") attempt(anyone, result.index);
      },
    );
    queue.after(prng.real() * 2 * profile.accessEveryMs, changeRule);
  };
  if (profile.accessEveryMs > 0) changeRule();
}
