/** `raftally member`: who belongs to a cluster, and changing that while it runs. */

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
} from "../client/index.ts";
import { clientFor, given } from "./ask.ts";
import type { Parsed } from "./command.ts";
import { EXIT } from "./command.ts";
import { GaveUp } from "./gave-up.ts";
import {
  membershipJson,
  roleOf,
  showCatchUp,
  showChange,
  showPlan,
  showTolerance,
  toleranceOf,
} from "./membership.ts";
import type { ClientValues } from "./options.ts";
import { isSilence, printable, type Terminal } from "./output.ts";
import { url as readUrl } from "./values.ts";

/** What the changing commands share. */
export class MemberCommand {
  readonly change: MemberChange;
  readonly #client: RaftallyClient;
  readonly #parsed: Parsed<ClientValues>;
  readonly #terminal: Terminal;

  constructor(parsed: Parsed<ClientValues>, terminal: Terminal) {
    this.#parsed = parsed;
    this.#terminal = terminal;
    this.#client = clientFor(parsed.values);
    const say = (line: string): void => this.say(line);
    this.change = new MemberChange({ calls: this.#client, timeoutMs: parsed.values.timeout, say });
  }

  /** A line on how far it is; nothing for programs. */
  say(line: string): void {
    if (!this.#parsed.values.json) this.#terminal.error(printable(line));
  }

  async members(): Promise<readonly MemberView[]> {
    return (await this.change.contact((wait) => this.#client.members(wait))).members;
  }

  /**
   * The node that waits at `url` to be added.
   * @throws {GaveUp} it is no node that could be let in.
   */
  async waitingNode(url: string): Promise<NewMember> {
    const read = readUrl(url);
    if (!read.ok) throw noNewcomer(url, `a node is named by ${read.expected}`);
    const { token } = this.#parsed.values;
    const node = new RaftallyClient({ urls: [read.value], discoverMs: 0, ...given({ token }) });
    const found = await this.change.contact((wait) => node.status(wait));
    const { state, id, incarnation, peerAddress: peer, apiUrl: api } = found;
    if (incarnation === undefined || peer === undefined || api === undefined) {
      throw noNewcomer(url, `${id} has not said yet who it is; try again in a moment`);
    }
    const isKnown = async (): Promise<boolean> =>
      (await this.members()).some((member) => member.id === id && member.incarnation === incarnation);
    if (state === "forming")
      throw noNewcomer(url, `${id} waits for the other members of a new cluster there`);
    if (state === "running" && !(await isKnown())) {
      throw noNewcomer(url, `${id} belongs to the cluster "${found.clusterId}" already`);
    }
    return { id, incarnation, peer, api };
  }

  /** Lets a node in, if it is not in yet, and waits until it has caught up. */
  async add(member: NewMember): Promise<readonly MemberView[]> {
    const isIn = (members: readonly MemberView[]): boolean =>
      members.some(({ id, incarnation }) => id === member.id && incarnation === member.incarnation);
    if (!isIn(await this.members())) {
      await this.change.carryOut({ kind: "add", member }, isIn);
      this.say(`${member.id} is a learner now`);
    }
    await this.change.caughtUp(member.id);
    return this.members();
  }

  async remove(request: Extract<MembershipChange, { kind: "remove" }>): Promise<void> {
    // The cluster knows whether an id that is no member was removed, or never was one.
    if (roleOf(await this.members(), request.id) === undefined) {
      await this.change.contact((wait) => this.#client.change(request, wait));
      return;
    }
    await this.change.carryOut(request, (members) => roleOf(members, request.id) === undefined);
  }

  /** `--dry-run`. */
  async plan(request: MembershipChange): Promise<number> {
    const { before, after, refusal } = await this.change.contact((wait) => this.#client.plan(request, wait));
    const { out, error } = this.#terminal;
    if (this.#parsed.values.json) {
      const no = refusal === undefined ? null : { ...refusal };
      out(printExact({ before: { ...before }, after: { ...after }, refusal: no }));
    } else {
      for (const line of showPlan(before, after)) out(line);
      if (refusal !== undefined)
        error(`It would be refused now (${refusal.code}): ${printable(refusal.detail)}`);
    }
    return refusal === undefined ? EXIT.done : EXIT.failed;
  }

  /** Prints the result and the fault tolerance of the cluster. */
  async done(request: MembershipChange, lines: readonly string[]): Promise<number> {
    const members = await this.members();
    const { out } = this.#terminal;
    if (this.#parsed.values.json)
      out(printExact({ done: request.kind, ...(membershipJson(members) as object) }));
    else for (const line of [...lines, `${showTolerance(toleranceOf(members))}.`]) out(line);
    return EXIT.done;
  }
}

function noNewcomer(url: string, why: string): GaveUp {
  return new GaveUp({
    what: `The node at ${url} cannot be added.`,
    why,
    try: "start the new node with an empty data directory and --join with the peer address of a member",
    exitCode: EXIT.failed,
  });
}

/* A change of the membership, carried through: reports how far it is, and retries what only needs time. */

/** The part of the client that a change needs. */
export interface ChangeCalls {
  members(options: CallOptions): Promise<{ readonly members: readonly MemberView[] }>;
  change(change: MembershipChange, options: CallOptions): Promise<unknown>;
}

export interface ChangeOptions {
  readonly calls: ChangeCalls;
  /** For everything together, ms. */
  readonly timeoutMs: number;
  /** A line on how far it is. */
  readonly say: (line: string) => void;
  /** Between two looks, ms. */
  readonly pollMs?: number;
}

const POLL_MS = 250;
/**
 * Timeout of the client's own retries; then the command says what it waits for. Slightly longer than a node waits for a
 * leader (3 s), so that its answer arrives.
 */
const ATTEMPT_MS = 3_800;
const LOOK_MS = 2_000;
/** For a single question. A mistyped URL must not be tried for minutes. */
const CONTACT_MS = 5_000;
const LINK_MS = 2_000;
/** After this many looks in a row at which the leader does not know a member, it counts as removed. */
const MISSING_LOOKS = 8;

export class MemberChange {
  readonly #calls: ChangeCalls;
  readonly #deadline: number;
  readonly #timeoutMs: number;
  readonly #say: (line: string) => void;
  readonly #pollMs: number;
  #last = "";
  /** Whether this command has changed the membership. From then on no error may say that nothing has changed. */
  #hasChanged = false;

  constructor({ calls, timeoutMs, say, pollMs = POLL_MS }: ChangeOptions) {
    this.#calls = calls;
    this.#deadline = performance.now() + timeoutMs;
    this.#timeoutMs = timeoutMs;
    this.#say = say;
    this.#pollMs = pollMs;
  }

  get #leftMs(): number {
    return Math.max(1, this.#deadline - performance.now());
  }

  /**
   * Sends a single request. A node that accepts the connection and is silent is busy: it gets all the time that is
   * left.
   * @throws {RaftallyError} there is no answer, or a refusal; {GaveUp} instead after a change was carried out.
   */
  async contact<T>(ask: (wait: CallOptions) => Promise<T>): Promise<T> {
    try {
      return await this.#askPatiently(ask);
    } catch (error) {
      if (!this.#hasChanged || !(error instanceof RaftallyError)) throw error;
      throw new GaveUp({
        what: "The membership was changed, but a later request of this command failed.",
        why: error.message,
        try: "raftally member list shows who belongs to the cluster",
        exitCode: EXIT.failed,
      });
    }
  }

  async #askPatiently<T>(ask: (wait: CallOptions) => Promise<T>): Promise<T> {
    try {
      return await ask({ timeoutMs: CONTACT_MS });
    } catch (error) {
      if (!(error instanceof RaftallyError) || !isSilence(error) || this.#isLate()) throw error;
      this.#tell(`waiting: ${error.message}`);
      return await ask({ timeoutMs: Math.max(CONTACT_MS, this.#leftMs) });
    }
  }

  /**
   * Asks for a change until it is in force, or refused for good. An answer may be lost, so whether it is `done` is
   * looked at before it is asked for again.
   * @throws {RaftallyError} the refusal, or what kept it from happening until the time was over.
   *   `OutcomeUnknown` if any attempt may still take effect.
   */
  async carryOut(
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
        return await this.#settled(done);
      } catch (error) {
        if (!(error instanceof RaftallyError)) throw error;
        const members = await this.#look();
        if (members !== undefined && done(members)) return members;
        // If nothing listens there, the URL was probably mistyped: do not retry for minutes.
        const isNobodyThere = members === undefined && !isSilence(error);
        isUnknown ||= error instanceof OutcomeUnknown;
        if (error instanceof Refused || isNobodyThere || this.#isLate())
          throw isUnknown ? asUnknown(error) : error;
        this.#tell(reasonToWait(error, members ?? [], request));
      }
      await this.#pause();
    }
  }

  /** The members once `done` holds of them: another node may answer than the one that made the change. */
  async #settled(done: (members: readonly MemberView[]) => boolean): Promise<readonly MemberView[]> {
    for (;;) {
      const members = await this.#look();
      if (members !== undefined && done(members)) return members;
      if (this.#isLate()) return members ?? [];
      await this.#pause();
    }
  }

  /**
   * Waits until `id` belongs to the cluster.
   * @throws {GaveUp} the time was over.
   */
  async joined(id: string): Promise<MemberView> {
    const line = `waiting for ${id} to join: start it with raftally serve --id ${id} --join and an empty directory`;
    for (;;) {
      const { members } = await this.contact((wait) => this.#calls.members(wait));
      const found = members.find((member) => member.id === id);
      if (found !== undefined) return found;
      if (this.#isLate()) {
        throw this.#gaveUp(
          `${id} has not joined the cluster`,
          "nothing has changed",
          "start it, then try again",
        );
      }
      this.#tell(line);
      await this.#pause();
    }
  }

  /**
   * Waits until a member holds what the leader holds, and reports its progress.
   * @throws {GaveUp} after the timeout, while the member continues by itself; or if it was removed.
   */
  async caughtUp(id: string): Promise<void> {
    const began = performance.now();
    let missing = 0;
    for (;;) {
      const members = (await this.#look()) ?? [];
      const member = members.find((each) => each.id === id);
      // A leader that does not know yet that there is another one may lag for a moment.
      missing = member === undefined && members.some(({ leads }) => leads) ? missing + 1 : 0;
      if (missing >= MISSING_LOOKS) throw this.#removed(id);
      const line = member === undefined ? `no leader tells how far ${id} is; waiting` : showCatchUp(member);
      // Only a leader knows how far it is.
      if (member?.role === "voter" || (line === undefined && member?.match !== undefined)) return;
      // The first link to a newcomer takes a moment, which is nothing to speak of.
      const linking = member?.reachable === false && performance.now() - began < LINK_MS;
      if (line !== undefined && !linking) this.#tell(line);
      if (this.#isLate()) {
        const why = `it is a member and goes on by itself (${line ?? "no leader tells how far it is"})`;
        throw this.#gaveUp(`${id} has not caught up`, why, "raftally member list shows how far it is");
      }
      await this.#pause();
    }
  }

  #removed(id: string): GaveUp {
    const what = `${id} is no member any more: somebody has removed it meanwhile.`;
    return new GaveUp({
      what,
      why: "it will not catch up",
      try: "raftally member list shows who belongs to the cluster",
      exitCode: 1,
    });
  }

  #gaveUp(what: string, why: string, advice: string): GaveUp {
    const within = `within ${this.#timeoutMs / 1_000} s (--timeout)`;
    return new GaveUp({ what: `${what} ${within}.`, why, try: advice, exitCode: 1 });
  }

  async #look(): Promise<readonly MemberView[] | undefined> {
    try {
      const timeoutMs = Math.min(LOOK_MS, Math.max(LOOK_MS / 4, this.#leftMs));
      return (await this.#calls.members({ timeoutMs })).members;
    } catch (error) {
      if (error instanceof RaftallyError) return undefined;
      throw error;
    }
  }

  /** Does not repeat the last line. */
  #tell(line: string): void {
    if (line === this.#last) return;
    this.#last = line;
    this.#say(line);
  }

  #isLate(): boolean {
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

/** Why a change has to wait. */
function reasonToWait(
  error: RaftallyError,
  members: readonly MemberView[],
  request: MembershipChange,
): string {
  if (error.code === "ALREADY_CHANGING") return showChange(members) ?? "another change is under way; waiting";
  if (error.code === "NOT_CAUGHT_UP") {
    const id = request.kind === "replace" ? request.by : "id" in request ? request.id : request.member.id;
    const newcomer = members.find((member) => member.id === id);
    const line = newcomer === undefined ? undefined : showCatchUp(newcomer);
    if (line !== undefined) return line;
  }
  return `waiting: ${error.message}`;
}
