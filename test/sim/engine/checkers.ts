/** All checkers of a world, in the order in which they run. */

import { LIMITS } from "../../../src/state-machine/index.ts";
import { acceptancesAgree } from "../checkers/acceptances-agree.ts";
import { answersAreTrue } from "../checkers/answers-are-true.ts";
import { clockResetsHold } from "../checkers/clock-resets-hold.ts";
import { commitOnMajority } from "../checkers/commit-on-majority.ts";
import type { CommittedLog } from "../checkers/committed-log.ts";
import { committedStays } from "../checkers/committed-stays.ts";
import { countsLikeTheModel } from "../checkers/counts-like-the-model.ts";
import { expiresInTime } from "../checkers/expires-in-time.ts";
import { forwardedOnceInOrder } from "../checkers/forwarded-once-in-order.ts";
import { forwardedWritesSurvive } from "../checkers/forwarded-writes-survive.ts";
import { forwardingIsBounded } from "../checkers/forwarding-is-bounded.ts";
import { historyIsLinearizable } from "../checkers/history-is-linearizable.ts";
import { isolatedKeepsItsTerm } from "../checkers/isolated-keeps-its-term.ts";
import { leaderAppendsOnly } from "../checkers/leader-appends-only.ts";
import { leaderCompleteness } from "../checkers/leader-completeness.ts";
import { leadersAreElected } from "../checkers/leaders-are-elected.ts";
import { leaversStepDown } from "../checkers/leavers-step-down.ts";
import { linearizable } from "../checkers/linearizable.ts";
import { logBounds } from "../checkers/log-bounds.ts";
import { logMatching } from "../checkers/log-matching.ts";
import { logTime } from "../checkers/log-time.ts";
import { messagesAreDurable } from "../checkers/messages-are-durable.ts";
import { nothingAfterAFailure } from "../checkers/nothing-after-a-failure.ts";
import { oneChangeAtATime } from "../checkers/one-change-at-a-time.ts";
import { oneLeaderPerTerm } from "../checkers/one-leader-per-term.ts";
import { promotedKeepUp } from "../checkers/promoted-keep-up.ts";
import { queuesAreBounded } from "../checkers/queues-are-bounded.ts";
import { readsAreFresh } from "../checkers/reads-are-fresh.ts";
import type { Reference } from "../checkers/reference.ts";
import { refusalsAreFinal } from "../checkers/refusals-are-final.ts";
import { refusalsAreHonest } from "../checkers/refusals-are-honest.ts";
import { removedStayRemoved } from "../checkers/removed-stay-removed.ts";
import { requestsEndOnce } from "../checkers/requests-end-once.ts";
import { revocationsHold } from "../checkers/revocations-hold.ts";
import { snapshotsAreWorthIt } from "../checkers/snapshots-are-worth-it.ts";
import { staleReadsGoForward } from "../checkers/stale-reads-go-forward.ts";
import { stalledLeaderYields } from "../checkers/stalled-leader-yields.ts";
import { statesAgree } from "../checkers/states-agree.ts";
import { timersRunOut } from "../checkers/timers-run-out.ts";
import { transfersEnd } from "../checkers/transfers-end.ts";
import { votesAreKept } from "../checkers/votes-are-kept.ts";
import type { Coverage } from "./coverage.ts";
import { counting, countingChanges } from "./coverage.ts";
import { countingForwards } from "./forwarding-coverage.ts";
import type { Observer } from "./observer.ts";
import type { Profile } from "./profile.ts";
import type { SimNode } from "./sim-node.ts";
import type { Standing } from "./standing.ts";
import type { Views } from "./views.ts";

export interface Watched {
  readonly seed: number;
  readonly profile: Profile;
  readonly log: CommittedLog;
  readonly reference: Reference;
  readonly nodes: () => readonly SimNode[];
  /** Includes nodes whose disk was wiped. What it held still counts, because such nodes never return without it. */
  readonly everyone: () => readonly SimNode[];
  readonly views: Views;
  /** The clock of a process, ms. */
  readonly now: (node: SimNode) => number;
  /** Virtual time, ms. */
  readonly virtualMs: () => number;
  readonly coverage: Coverage;
  readonly standing: Standing;
}

/** One of this many seeds also runs the naive model, which is slow. Seeds with `billing` or resets always do. */
const MODEL_EVERY = 3;

export function checkersOf(watched: Watched): readonly Partial<Observer>[] {
  const { seed, profile, log, reference, nodes, everyone, views, now, coverage, standing } = watched;
  return [
    oneLeaderPerTerm(),
    leadersAreElected(),
    votesAreKept(),
    leaderAppendsOnly(),
    logMatching(),
    leaderCompleteness(log),
    commitOnMajority(log, everyone),
    // The checkers below expect a committed log that includes the latest event.
    committedStays(log),
    oneChangeAtATime(log),
    promotedKeepUp(profile, { now, nodes }),
    isolatedKeepsItsTerm(views),
    leaversStepDown(views),
    removedStayRemoved(),
    logBounds(log),
    queuesAreBounded(profile, { log, now }),
    messagesAreDurable(),
    acceptancesAgree(),
    nothingAfterAFailure(),
    statesAgree(reference),
    linearizable(),
    readsAreFresh(),
    staleReadsGoForward(),
    forwardedOnceInOrder(log, reference),
    forwardingIsBounded(profile.node),
    forwardedWritesSurvive(profile.node, now),
    answersAreTrue(reference, (event) => coverage.count(event)),
    revocationsHold(reference, (event) => coverage.count(event)),
    requestsEndOnce(profile, now),
    logTime(now),
    expiresInTime(watched),
    ...(profile.resetEveryMs > 0 ? [clockResetsHold(watched)] : []),
    stalledLeaderYields(profile, now),
    transfersEnd(profile, now),
    timersRunOut(profile.raft, views),
    snapshotsAreWorthIt(),
    refusalsAreHonest(reference),
    refusalsAreFinal(reference, profile.limits, (event) => coverage.count(event)),
    // If outcomes are forgotten within seconds, a late retry is applied again.
    ...(profile.limits.windowMs === LIMITS.windowMs ? [historyIsLinearizable()] : []),
    ...(seed % MODEL_EVERY === 0 ||
    profile.billing + profile.smallValues + profile.resetEveryMs + profile.massRows + profile.accessEveryMs >
      0
      ? [countsLikeTheModel(log, reference, profile.limits, (name) => coverage.count(name))]
      : []),
    counting(coverage, standing),
    countingChanges(log, coverage),
    countingForwards((event) => coverage.count(event)),
    {
      ended() {
        coverage.count("counters that expired", reference.expired);
        coverage.count("holds that expired", reference.table.totals().holdsEnded);
        coverage.count("settings changed", reference.table.totals().settingsChanged);
      },
    },
  ];
}
