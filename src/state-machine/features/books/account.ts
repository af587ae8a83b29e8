/** Reads and changes one subject's account, grants, ledgers and draws, which are rows of the table `periods`. */

import { assert } from "../../../base/index.ts";
import { type Draft, unpackArray, type Wire } from "../../storage/encoding/wire.ts";
import type { PeriodRows } from "../../storage/period-rows/period-rows.ts";
import {
  accountId,
  drawId,
  grantId,
  LEDGER_ID,
  LIVE_PREFIX,
  liveId,
  parseLiveId,
  periodSet,
} from "../../storage/period-rows/row-ids.ts";
import { lineageSet } from "../../storage/rules/past.ts";
import type { Policy, PolicySubject } from "../../storage/rules/types.ts";
import { ACCOUNT, DRAW, GRANT_ROW, LEDGER } from "./codec.ts";
import {
  type Account,
  type Draw,
  type Grant,
  type Ledger,
  LIVE_GRANTS_MAX,
  type RowWriter,
} from "./types.ts";

const NEVER = Number.MAX_SAFE_INTEGER;

const REFUNDS_ID = "raftally:refunds";
/** A refund lists spent grants again, until the account has this many. Only refunds can reach this limit. */
const LISTED_GRANTS_MAX = 3 * LIVE_GRANTS_MAX;

const EMPTY: Account = { grants: [], ledger: undefined, claims: [], isExhausted: false };

export function isLive({ expiresAt = NEVER }: Grant, time: number): boolean {
  return expiresAt > time;
}

export function hasLiveGrants(rows: PeriodRows, policy: Policy, time: number): boolean {
  const [first] = policy.hasGrants ? rows.page(lineageSet(policy), LIVE_PREFIX, 1) : [];
  return parseLiveId(first?.id ?? "") > time;
}

/** Changes nothing before {@link store}. */
export class OpenAccount implements Draft<Account> {
  grants: Account["grants"];
  ledger: Account["ledger"];
  claims: Account["claims"];
  isExhausted: boolean;
  readonly #rows: PeriodRows;
  readonly #owner: PolicySubject;
  readonly #set: string;
  readonly #before: Account;
  readonly #writes: (readonly [set: string, id: string, fields: Wire])[] = [];

  constructor(rows: PeriodRows, owner: PolicySubject) {
    this.#rows = rows;
    this.#owner = owner;
    this.#set = lineageSet(owner.policy);
    const fields = rows.fields(this.#set, accountId(owner.subject));
    this.#before = fields === undefined ? EMPTY : ACCOUNT.decode(fields);
    ({
      grants: this.grants,
      ledger: this.ledger,
      claims: this.claims,
      isExhausted: this.isExhausted,
    } = this.#before);
  }

  grant(id: string): Grant | undefined {
    const listed = this.grants.find((grant) => grant.id === id);
    if (listed !== undefined) return listed;
    const fields = this.#read(this.#set, this.#grantRow(id));
    return fields && GRANT_ROW.decode(fields);
  }

  /** All grants that the subject has ever had, by ID. */
  page(after: string, limit: number): Grant[] {
    return this.#rows
      .page(this.#set, this.#grantRow(after), limit)
      .filter(({ id }) => id.startsWith(this.#grantRow("")))
      .map(({ values: [bytes] }) => GRANT_ROW.decode(unpackArray(bytes)))
      .map((stored) => this.grants.find(({ id }) => id === stored.id) ?? stored);
  }

  putGrant(grant: Grant): void {
    assert(grant.left >= 0n, "credits: a grant pays at most what it has left");
    const at = this.grants.findIndex(({ id }) => id === grant.id);
    const isListed = grant.left > 0n && !grant.isVoided;
    if (at >= 0) this.grants = isListed ? this.grants.with(at, grant) : this.grants.toSpliced(at, 1);
    // `dropExpired` removes a prefix of this list, and the `:live` row has the last grant's expiry.
    else if (isListed)
      this.grants = [...this.grants, grant].sort(
        (a, b) => (a.expiresAt ?? NEVER) - (b.expiresAt ?? NEVER) || a.serial - b.serial,
      );
    if (at < 0 || !isListed) this.#archive(grant);
  }

  get isFull(): boolean {
    return this.grants.length >= LISTED_GRANTS_MAX;
  }

  /** Takes the part of a refund that exceeds the limits on draws and listed grants. Its origin is not read, so it never expires. */
  addRefund(refund: bigint, time: number): void {
    const empty = { id: REFUNDS_ID, amount: 0n, left: 0n, since: time, serial: 0, expiresAt: undefined };
    const grant = this.grant(REFUNDS_ID) ?? { ...empty, isVoided: false };
    const added = refund - (grant.isVoided ? grant.left : 0n);
    const amount = grant.amount + added;
    const left = grant.left + added;
    this.putGrant({ ...grant, amount, left, since: Math.min(grant.since, time), isVoided: false });
  }

  /** Drops the expired grants that no open period can use, and the oldest if too many are left. */
  dropExpired(time: number, isUnusable: (expiresAt: number) => boolean): void {
    const expired = this.grants.filter((grant) => !isLive(grant, time));
    const dropped = expired.filter(
      ({ expiresAt = 0 }, at) => expired.length - at > LIVE_GRANTS_MAX || isUnusable(expiresAt),
    );
    for (const grant of dropped) this.#archive(grant);
    this.grants = this.grants.slice(dropped.length);
  }

  /** Empties the account. The rows of its grants go too, because they are stale, and would read as unspent. */
  clear(): void {
    for (const { id } of this.grants) this.#writes.push([this.#set, this.#grantRow(id), undefined]);
    Object.assign(this, EMPTY);
  }

  /** Only for a period that has a ledger. */
  readLedger(name: string): Ledger {
    return this.ledger?.name === name
      ? this.ledger
      : LEDGER.decode(this.#read(periodSet(this.#owner, name), LEDGER_ID));
  }

  putLedger(ledger: Ledger): void {
    const other = this.ledger;
    if (other !== undefined && other.name !== ledger.name)
      this.#writes.push([periodSet(this.#owner, other.name), LEDGER_ID, LEDGER.encode(other)]);
    this.ledger = ledger;
  }

  putDraw(name: string, number: number, draw: Draw): void {
    this.#writes.push([periodSet(this.#owner, name), drawId(number), DRAW.encode(draw)]);
  }

  readDraw(name: string, number: number): Draw {
    return DRAW.decode(this.#read(periodSet(this.#owner, name), drawId(number)));
  }

  store(writer: RowWriter): void {
    for (const [set, id, fields] of this.#writes) writer.putRow(set, id, fields);
    const { grants, ledger, claims, isExhausted } = this;
    const before = this.#before;
    if (
      grants === before.grants &&
      ledger === before.ledger &&
      claims === before.claims &&
      isExhausted === before.isExhausted
    )
      return;
    const isEmpty = grants.length === 0 && ledger === undefined && claims.length === 0 && !isExhausted;
    writer.putRow(this.#set, accountId(this.#owner.subject), isEmpty ? undefined : ACCOUNT.encode(this));
    const old = before.grants.at(-1);
    const latest = grants.at(-1);
    if (old?.id === latest?.id) return;
    if (old !== undefined) writer.putRow(this.#set, liveId(this.#owner.subject, old.expiresAt), undefined);
    if (latest !== undefined) writer.putRow(this.#set, liveId(this.#owner.subject, latest.expiresAt), []);
  }

  #read(set: string, id: string): readonly unknown[] | undefined {
    const written = this.#writes.findLast((write) => write[0] === set && write[1] === id);
    return (written?.[2] as readonly unknown[] | undefined) ?? this.#rows.fields(set, id);
  }

  #archive(grant: Grant): void {
    this.#writes.push([this.#set, this.#grantRow(grant.id), GRANT_ROW.encode(grant)]);
  }

  #grantRow(id: string): string {
    return grantId(this.#owner.subject, id);
  }
}
