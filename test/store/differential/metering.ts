/** Adds the commands of the third release to generated entries: events, anchors, changes to holds, and tenants. */

import type { Prng } from "../../../src/base/index.ts";
import type {
  Change,
  Command,
  Item,
  Payload,
  Period,
  PeriodChoice,
} from "../../../src/state-machine/index.ts";
import { add, batch, keyed, OPEN, place } from "../../state-machine/generators/commands.ts";
import { STEMS } from "./entries.ts";
import type { Queries } from "./queries.ts";

const PERIOD_MS = 70;
const TENANTS = ["acme", "globex"];

function periodAround(time: number): Period {
  const number = Math.floor(Math.max(0, time) / PERIOD_MS);
  return { name: `${number}`, until: (number + 1) * PERIOD_MS };
}

type Held = PeriodChoice & { readonly key: string; readonly id: string };

export class MeteringMaker {
  readonly #random: Prng;
  readonly #state: Queries;
  /** The number of entries that keep their format, as before a cluster's upgrade. */
  #oldEntries: number;
  #time = 0;
  #tokens = 0;
  readonly #held: Held[] = [];
  readonly #sent: Command[] = [];

  constructor(random: Prng, state: Queries) {
    this.#random = random;
    this.#state = state;
    this.#oldEntries = random.pick([0, 0, 30]);
  }

  /** Turns an entry of payload format 2 into one of format 3. */
  upgrade(payload: Payload): Payload {
    if (this.#oldEntries-- > 0 || payload.time === undefined) return payload;
    this.#time = payload.time;
    const periods = new Map(payload.periods).set("previous hour utc", periodAround(this.#time - PERIOD_MS));
    const added = Array.from(
      { length: this.#random.pick([0, 0, 1, 2, 4]) },
      (): Item => ({ kind: "command", command: this.#command() }),
    );
    return { ...payload, format: 3, periods, items: [...payload.items, ...added] };
  }

  #command(): Command {
    const random = this.#random;
    const tenant = random.pick(TENANTS);
    if (random.chance(0.03)) return { operation: OPEN, tenant };
    if (this.#sent.length > 0 && random.chance(0.15)) {
      const retry = random.pick(this.#sent);
      return random.chance(0.7) ? retry : { ...retry, tenant };
    }
    const operation = random.chance(0.15)
      ? batch(this.#change(), this.#change(), this.#change())
      : this.#change();
    if (random.chance(0.75)) return { operation };
    const session = Math.max(1, this.#state.totals().sessionsOpened);
    const idempotency = random.chance(0.6)
      ? keyed(`t${this.#tokens++}`)
      : place(session, random.between(0, 3));
    const command = { operation, idempotency, tenant };
    if (this.#sent.push(command) > 3) this.#sent.shift();
    return command;
  }

  #change(): Change {
    const random = this.#random;
    const by = BigInt(random.between(-1, 6));
    const expiry = { afterMs: random.pick([0, 20, 100, 300, 1_000]) };
    const limit = random.chance(0.2) ? { max: BigInt(random.between(0, 8)) } : {};
    if (this.#held.length > 0 && random.chance(0.5)) {
      const held = random.pick(this.#held);
      if (random.chance(0.5))
        return { kind: "resizeHold", ...held, by, ...limit, ...(random.chance(0.4) && { expiry }) };
      return {
        kind: "resolveHold",
        ...held,
        ...(random.chance(0.7) ? { confirms: true, by: by / 2n } : { confirms: false }),
      };
    }
    const [key, id, period] = [random.pick(STEMS), `h${random.between(1, 40)}`, this.#period()];
    if (random.chance(0.35)) return add(key, by, { ...period, ...limit, expiry });
    if (this.#held.push({ key, id, ...period }) > 3) this.#held.shift();
    return add(key, by, { ...period, once: id, expiry: { ...expiry, holds: true } });
  }

  #period(): PeriodChoice {
    const random = this.#random;
    const at = Math.max(0, this.#time - random.pick([0, 50, 500]));
    // A front end whose clock is behind resolves periods that miss the entry's time.
    const first = Math.max(0, this.#time - PERIOD_MS * random.pick([1, 1, 1, 4]));
    return random.pick<PeriodChoice>([
      {},
      {},
      { per: "hour utc" },
      { per: "hour utc", at, resolved: [periodAround(at)] },
      {
        per: "month utc 31T00:00",
        resolved: [0, 1, 2].map((next) => periodAround(first + next * PERIOD_MS)),
      },
    ]);
  }
}
