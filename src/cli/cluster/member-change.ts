/** Carries out membership changes for `raftally member`: retries, waits for catch-up, and reports progress. */

import {
  type CallOptions,
  type MembershipChange,
  type MemberView,
  type NewMember,
  OutcomeUnknown,
  printExact,
  RaftallyClient,
  RaftallyError,
  Refused,
  Unavailable,
} from "../../client/index.ts";
import {
  type ClientValues,
  CommandFailure,
  createClient,
  EXIT,
  faultTolerance,
  formatCatchUp,
  formatChange,
  formatPlan,
  formatTolerance,
  hasTimedOut,
  membershipJson,
  omitUndefined,
  type Parsed,
  printable,
  url as readUrl,
  roleOf,
  type Terminal,
} from "../shared/index.ts";

/** The steps that `raftally member add`, `promote`, `remove` and `replace` share. */
export class MemberSession {
  readonly change: MemberChange;
  readonly #client: RaftallyClient;
  readonly #parsed: Parsed<ClientValues>;
  readonly #terminal: Terminal;

  constructor(parsed: Parsed<ClientValues>, terminal: Terminal) {
    this.#parsed = parsed;
    this.#terminal = terminal;
    this.#client = createClient(parsed.values);
    const report = (line: string): void => this.report(line);
    const hasTimeout = parsed.source("timeout") !== "default";
    this.change = new MemberChange({
      calls: this.#client,
      timeoutMs: parsed.values.timeout,
      hasTimeout,
      report,
    });
  }

  report(line: string): void {
    if (!this.#parsed.values.json) this.#terminal.error(printable(line));
  }

  async members(): Promise<readonly MemberView[]> {
    return (await this.change.contact((wait) => this.#client.members(wait))).members;
  }

  /** @throws {CommandFailure} if the node at `url` cannot be added to this cluster. */
  async waitingNode(url: string): Promise<NewMember> {
    const read = readUrl(url);
    if (!read.ok) throw cannotAdd(url, `the address must be ${read.expected}`);
    const { token } = this.#parsed.values;
    const node = new RaftallyClient({ urls: [read.value], discoverMs: 0, ...omitUndefined({ token }) });
    const found = await this.change.contact((wait) => node.status(wait));
    const { state, id, incarnation, peerAddress: peer, apiUrl: api } = found;
    if (incarnation === undefined || peer === undefined || api === undefined) {
      throw cannotAdd(url, `${id} has not reported its identity yet; try again in a moment`);
    }
    const isKnown = async (): Promise<boolean> =>
      (await this.members()).some((member) => member.id === id && member.incarnation === incarnation);
    if (state === "forming")
      throw cannotAdd(url, `${id} is forming a new cluster and is waiting for its other members`);
    if (state === "running" && !(await isKnown())) {
      throw cannotAdd(url, `${id} already belongs to the cluster "${found.clusterId}"`);
    }
    return { id, incarnation, peer, api };
  }

  /** Adds a node as a learner, unless it is already a member, and waits until it has caught up. */
  async add(member: NewMember): Promise<readonly MemberView[]> {
    const isIn = (members: readonly MemberView[]): boolean =>
      members.some(({ id, incarnation }) => id === member.id && incarnation === member.incarnation);
    if (!isIn(await this.members())) {
      await this.change.apply({ kind: "add", member }, isIn);
      this.report(`${member.id} is a learner now`);
    }
    await this.change.waitForCatchUp(member.id);
    return this.members();
  }

  async remove(request: Extract<MembershipChange, { kind: "remove" }>): Promise<void> {
    // If the ID is not a member, send the request once anyway. Only the cluster knows whether that node was removed
    // earlier or never existed.
    if (roleOf(await this.members(), request.id) === undefined) {
      await this.change.contact((wait) => this.#client.change(request, wait));
      return;
    }
    await this.change.apply(request, (members) => roleOf(members, request.id) === undefined);
  }

  /** Prints the effect that the change would have, for `--dry-run`. */
  async plan(request: MembershipChange): Promise<number> {
    const { before, after, refusal } = await this.change.contact((wait) => this.#client.plan(request, wait));
    const { out, error } = this.#terminal;
    if (this.#parsed.values.json) {
      const no = refusal === undefined ? null : { ...refusal };
      out(printExact({ before: { ...before }, after: { ...after }, refusal: no }));
    } else {
      for (const line of formatPlan(before, after)) out(line);
      if (refusal !== undefined)
        error(`It would be refused now (${refusal.code}): ${printable(refusal.detail)}`);
    }
    return refusal === undefined ? EXIT.done : EXIT.failed;
  }

  /** Prints the result and the fault tolerance of the cluster. */
  async done(request: MembershipChange, lines: readonly string[]): Promise<number> {
    const members = await this.members();
    const { out } = this.#terminal;
    if (this.#parsed.values.json) out(printExact({ done: request.kind, ...membershipJson(members) }));
    else for (const line of [...lines, `${formatTolerance(faultTolerance(members))}.`]) out(line);
    return EXIT.done;
  }
}

function cannotAdd(url: string, why: string): CommandFailure {
  return new CommandFailure({
    what: `The node at ${url} cannot be added.`,
    why,
    try: "start the new node with an empty data directory and --join with the peer address of a member",
    exitCode: EXIT.failed,
  });
}

/** The methods of the client that a membership change needs. */
export interface ChangeCalls {
  members(options: CallOptions): Promise<{ readonly members: readonly MemberView[] }>;
  change(change: MembershipChange, options: CallOptions): Promise<unknown>;
}

export interface ChangeOptions {
  readonly calls: ChangeCalls;
  /** The timeout for the whole change, including all retries and waits. */
  readonly timeoutMs: number;
  /** Whether the user has set the timeout, and so wants to wait that long even for nodes that are down. */
  readonly hasTimeout?: boolean;
  readonly report: (line: string) => void;
  readonly pollMs?: number;
}

const POLL_MS = 250;
/**
 * How long one attempt at a membership change may take before the command prints what it is waiting for and tries
 * again. A node waits up to 3 s for a leader before it responds, so this timeout is slightly longer.
 */
const ATTEMPT_MS = 3_800;
const POLL_TIMEOUT_MS = 2_000;
/** The timeout of a first attempt is short, so that a mistyped URL is not retried for minutes. */
const CONTACT_MS = 5_000;
const LINK_MS = 2_000;
/** A member counts as removed once the leader has not listed it in this many consecutive polls. */
const MISSING_POLLS = 8;

/** Applies membership changes within one deadline. Reports progress, and retries errors that are only temporary. */
export class MemberChange {
  readonly #calls: ChangeCalls;
  readonly #deadline: number;
  readonly #timeoutMs: number;
  readonly #hasTimeout: boolean;
  readonly #report: (line: string) => void;
  readonly #pollMs: number;
  #last = "";
  /** True once this command has changed the membership. After that, no error may claim that nothing has changed. */
  #hasChanged = false;

  constructor({ calls, timeoutMs, hasTimeout = false, report, pollMs = POLL_MS }: ChangeOptions) {
    this.#calls = calls;
    this.#deadline = performance.now() + timeoutMs;
    this.#timeoutMs = timeoutMs;
    this.#hasTimeout = hasTimeout;
    this.#report = report;
    this.#pollMs = pollMs;
  }

  get #leftMs(): number {
    return Math.max(1, this.#deadline - performance.now());
  }

  /**
   * Sends one request by calling `send`. If a node accepts the connection but does not respond, the node is probably
   * busy, so the request is repeated with all the time that remains until the deadline.
   * @throws {RaftallyError} if the request fails or is refused.
   * @throws {CommandFailure} in place of a RaftallyError, if this command has already changed the membership.
   */
  async contact<T>(send: (wait: CallOptions) => Promise<T>): Promise<T> {
    try {
      return await this.#sendWithRetry(send);
    } catch (error) {
      if (!this.#hasChanged || !(error instanceof RaftallyError)) throw error;
      throw new CommandFailure({
        what: "The membership was changed, but a later request of this command failed.",
        why: error.message,
        try: "raftally member list shows the current members",
        exitCode: EXIT.failed,
      });
    }
  }

  async #sendWithRetry<T>(send: (wait: CallOptions) => Promise<T>): Promise<T> {
    try {
      return await send({ timeoutMs: Math.min(CONTACT_MS, this.#timeoutMs) });
    } catch (error) {
      if (!(error instanceof RaftallyError) || !this.#mayWait(error) || this.#isPastDeadline()) throw error;
      this.#reportOnce(`waiting: ${error.message}`);
      return await send({ timeoutMs: this.#leftMs });
    }
  }

  #mayWait(error: RaftallyError): boolean {
    return hasTimedOut(error) || (this.#hasTimeout && error instanceof Unavailable);
  }

  /**
   * Requests a change until it takes effect or is permanently refused. A response may be lost, so `done` is checked
   * against the member list before each retry.
   * @throws {RaftallyError} the refusal, or the last error before the timeout. It is an `OutcomeUnknown` if an attempt
   * may still take effect.
   */
  async apply(
    request: MembershipChange,
    done: (members: readonly MemberView[]) => boolean,
  ): Promise<readonly MemberView[]> {
    const members = await this.#retry(request, done);
    this.#hasChanged = true;
    return members;
  }

  async #retry(
    request: MembershipChange,
    done: (members: readonly MemberView[]) => boolean,
  ): Promise<readonly MemberView[]> {
    let isUnknown = false;
    for (;;) {
      try {
        await this.#calls.change(request, { timeoutMs: Math.min(ATTEMPT_MS, this.#leftMs) });
        return await this.#waitUntil(done);
      } catch (error) {
        if (!(error instanceof RaftallyError)) throw error;
        const members = await this.#fetchMembers();
        if (members !== undefined && done(members)) return members;
        // If no node can be reached and no request timed out, the URL was probably mistyped. Do not retry for minutes.
        const isUnreachable = members === undefined && !this.#mayWait(error);
        isUnknown ||= error instanceof OutcomeUnknown;
        if (error instanceof Refused || isUnreachable || this.#isPastDeadline())
          throw isUnknown ? asUnknown(error) : error;
        this.#reportOnce(reasonToWait(error, members ?? [], request));
      }
      await this.#pause();
    }
  }

  /** Polls, because the responding node may lag behind the node that made the change. */
  async #waitUntil(done: (members: readonly MemberView[]) => boolean): Promise<readonly MemberView[]> {
    for (;;) {
      const members = await this.#fetchMembers();
      if (members !== undefined && done(members)) return members;
      if (this.#isPastDeadline()) return members ?? [];
      await this.#pause();
    }
  }

  /** @throws {CommandFailure} on timeout. */
  async waitForJoin(id: string): Promise<MemberView> {
    const line = `waiting for ${id} to join: start it with raftally serve --id ${id} --join and an empty directory`;
    for (;;) {
      const { members } = await this.contact((wait) => this.#calls.members(wait));
      const found = members.find((member) => member.id === id);
      if (found !== undefined) return found;
      if (this.#isPastDeadline()) {
        throw this.#timeoutError(
          `${id} has not joined the cluster`,
          "nothing has changed",
          "start it, then run the same command again",
        );
      }
      this.#reportOnce(line);
      await this.#pause();
    }
  }

  /**
   * Waits until a member has caught up with the leader, and reports its progress.
   * @throws {CommandFailure} if the member was removed, or on timeout. The member continues to catch up after a
   * timeout.
   */
  async waitForCatchUp(id: string): Promise<void> {
    const startedMs = performance.now();
    let missing = 0;
    for (;;) {
      const members = (await this.#fetchMembers()) ?? [];
      const member = members.find((each) => each.id === id);
      // Count consecutive polls in which a leader does not list the member. One such poll does not prove a removal,
      // because a deposed leader may briefly report an outdated member list.
      missing = member === undefined && members.some(({ leads }) => leads) ? missing + 1 : 0;
      if (missing >= MISSING_POLLS) throw this.#removedError(id);
      const line =
        member === undefined ? `waiting for a leader to report the progress of ${id}` : formatCatchUp(member);
      // Only the leader knows a learner's progress (`match`, the last replicated log index). If `match` is missing, the
      // response came from a follower, so keep waiting.
      if (member?.role === "voter" || (line === undefined && member?.match !== undefined)) return;
      // The leader needs a moment to connect to a new member, so do not report the member as unreachable during the
      // first `LINK_MS`.
      const linking = member?.reachable === false && performance.now() - startedMs < LINK_MS;
      if (line !== undefined && !linking) this.#reportOnce(line);
      if (this.#isPastDeadline()) {
        const why = `it is a member and continues to catch up in the background (${line ?? "no leader has reported its progress"})`;
        const advice = `the same command again to finish the change, once /readyz of ${id} returns 200; raftally member list shows its progress`;
        throw this.#timeoutError(`${id} has not caught up`, why, advice);
      }
      await this.#pause();
    }
  }

  #removedError(id: string): CommandFailure {
    const what = `${id} is no longer a member: it was removed while this command was waiting.`;
    return new CommandFailure({
      what,
      why: "it will not catch up",
      try: "raftally member list shows the current members",
      exitCode: 1,
    });
  }

  #timeoutError(what: string, why: string, advice: string): CommandFailure {
    const within = `within ${this.#timeoutMs / 1_000} s (--timeout)`;
    return new CommandFailure({ what: `${what} ${within}.`, why, try: advice, exitCode: 1 });
  }

  async #fetchMembers(): Promise<readonly MemberView[] | undefined> {
    try {
      const timeoutMs = Math.min(POLL_TIMEOUT_MS, Math.max(POLL_TIMEOUT_MS / 4, this.#leftMs));
      return (await this.#calls.members({ timeoutMs })).members;
    } catch (error) {
      if (error instanceof RaftallyError) return undefined;
      throw error;
    }
  }

  #reportOnce(line: string): void {
    if (line === this.#last) return;
    this.#last = line;
    this.#report(line);
  }

  #isPastDeadline(): boolean {
    return performance.now() >= this.#deadline;
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => setTimeout(resolve, Math.min(this.#pollMs, this.#leftMs)));
  }
}

function asUnknown(error: RaftallyError): OutcomeUnknown {
  if (error instanceof OutcomeUnknown) return error;
  const detail = `an earlier attempt may still take effect, and the last one failed: ${error.message}`;
  return new OutcomeUnknown(undefined, detail, error.attempts, error);
}

/** Returns the progress message that explains why a change has to be retried. */
function reasonToWait(
  error: RaftallyError,
  members: readonly MemberView[],
  request: MembershipChange,
): string {
  if (error.code === "ALREADY_CHANGING")
    return formatChange(members) ?? "waiting for another membership change to finish";
  if (error.code === "NOT_CAUGHT_UP") {
    const id = request.kind === "replace" ? request.by : "id" in request ? request.id : request.member.id;
    const learner = members.find((member) => member.id === id);
    const line = learner === undefined ? undefined : formatCatchUp(learner);
    if (line !== undefined) return line;
  }
  return `waiting: ${error.message}`;
}
