/** The stored rows of credits. */

import { COUNT, type Field, list, optional, TEXT, tuple } from "../../storage/encoding/tuple.ts";
import {
  decodeArray,
  decodeCount,
  decodeOptional,
  decodeString,
  wireTuple,
} from "../../storage/encoding/wire.ts";
import type { Account, BeforeReset, Claim, Clawback, Draw, Grant, Ledger, Notice, Overage } from "./types.ts";

/** Direct writes to a counter can take the sums of its period beyond 64 bits. */
export const SUM: Field<bigint> = {
  encode: (sum) => (Number.isSafeInteger(Number(sum)) ? Number(sum) : `${sum}`),
  decode: (value) => BigInt(typeof value === "number" ? value : decodeString(value)),
};

const OPTIONAL_SUM = optional(SUM);

/* Every check that draws on a grant reads and writes the next four rows. With `tuple`, it takes a tenth more CPU time. */

export const GRANT_ROW: Field<Grant> = {
  encode: ({ id, amount, left, since, serial, expiresAt, isVoided }) => [
    TEXT.encode(id),
    SUM.encode(amount),
    SUM.encode(left),
    since,
    serial,
    expiresAt,
    isVoided,
  ],
  decode(value) {
    const [id, amount, left, since, serial, expiresAt, isVoided] = decodeArray(value);
    return {
      id: decodeString(id),
      amount: SUM.decode(amount),
      left: SUM.decode(left),
      since: decodeCount(since),
      serial: decodeCount(serial),
      expiresAt: decodeOptional(expiresAt, decodeCount),
      isVoided: isVoided === true,
    };
  },
};

export const DRAW: Field<Draw> = {
  encode: ({ id, amount }) => [TEXT.encode(id), SUM.encode(amount)],
  decode(value) {
    const [id, amount] = decodeArray(value);
    return { id: decodeString(id), amount: SUM.decode(amount) };
  },
};

export const CLAWBACK: Field<Clawback> = tuple<Clawback>({ amount: SUM, overage: SUM });

const OVERAGES = list(tuple<Overage>({ first: COUNT, last: COUNT, amount: SUM }));

const BEFORE_RESET = tuple<BeforeReset>({ at: COUNT, included: SUM, spilled: SUM, overages: OVERAGES });

export const LEDGER: Field<Ledger> = {
  encode: (ledger) =>
    wireTuple([
      TEXT.encode(ledger.name),
      SUM.encode(ledger.granted),
      SUM.encode(ledger.overage),
      ledger.updatedAt,
      SUM.encode(ledger.resetIncluded),
      SUM.encode(ledger.resetOverage),
      ledger.earlierDraws,
      ledger.lastDraw && DRAW.encode(ledger.lastDraw),
      ledger.notified,
      ledger.overages && OVERAGES.encode(ledger.overages),
      OPTIONAL_SUM.encode(ledger.spilled),
      OPTIONAL_SUM.encode(ledger.carried),
      OPTIONAL_SUM.encode(ledger.carriedAfter),
      OPTIONAL_SUM.encode(ledger.resetCarried),
      ledger.beforeReset && BEFORE_RESET.encode(ledger.beforeReset),
      OPTIONAL_SUM.encode(ledger.spilledGranted),
      ledger.hasWriteOff,
    ]),
  decode(value) {
    const [
      name,
      granted,
      overage,
      updatedAt,
      resetIncluded,
      resetOverage,
      draws,
      last,
      notified,
      overages,
      spilled,
      carried,
      carriedAfter,
      resetCarried,
      beforeReset,
      spilledGranted,
      hasWriteOff,
    ] = decodeArray(value);
    return {
      name: decodeString(name),
      granted: SUM.decode(granted),
      overage: SUM.decode(overage),
      updatedAt: decodeCount(updatedAt),
      resetIncluded: SUM.decode(resetIncluded),
      resetOverage: SUM.decode(resetOverage),
      earlierDraws: decodeCount(draws),
      lastDraw: decodeOptional(last, DRAW.decode),
      notified: decodeArray(notified).map(decodeString),
      overages: decodeOptional(overages, OVERAGES.decode),
      spilled: OPTIONAL_SUM.decode(spilled),
      carried: OPTIONAL_SUM.decode(carried),
      carriedAfter: OPTIONAL_SUM.decode(carriedAfter),
      resetCarried: OPTIONAL_SUM.decode(resetCarried),
      beforeReset: decodeOptional(beforeReset, BEFORE_RESET.decode),
      spilledGranted: OPTIONAL_SUM.decode(spilledGranted),
      hasWriteOff: hasWriteOff === true || undefined,
    };
  },
};

const CLAIMS = list(tuple<Claim>({ name: TEXT, room: SUM }));

export const ACCOUNT: Field<Account> = {
  encode: ({ grants, ledger, claims, isExhausted }) => [
    grants.map(GRANT_ROW.encode),
    ledger && LEDGER.encode(ledger),
    CLAIMS.encode(claims),
    isExhausted,
  ],
  decode(value) {
    const [grants, ledger, claims, isExhausted] = decodeArray(value);
    return {
      grants: decodeArray(grants).map(GRANT_ROW.decode),
      ledger: decodeOptional(ledger, LEDGER.decode),
      claims: CLAIMS.decode(claims),
      isExhausted: isExhausted === true,
    };
  },
};

const NOTICE_FIELDS = {
  time: COUNT,
  policy: TEXT,
  subject: TEXT,
  name: TEXT,
  used: SUM,
  max: SUM,
  percent: optional(COUNT),
};
const RELEASED_NOTICE = tuple<Omit<Notice, "left" | "cost" | "budget">>(NOTICE_FIELDS, "null");
const FULL_NOTICE = tuple<Notice>({
  ...NOTICE_FIELDS,
  left: OPTIONAL_SUM,
  cost: OPTIONAL_SUM,
  budget: optional(TEXT),
});

export const NOTICE: Field<Notice> = {
  encode: (notice) =>
    ((notice.left ?? notice.budget) === undefined ? RELEASED_NOTICE : FULL_NOTICE).encode(notice),
  decode: FULL_NOTICE.decode,
};
