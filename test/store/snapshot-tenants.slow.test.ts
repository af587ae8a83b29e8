import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { defined } from "../../src/base/index.ts";
import { type Command, type Item, unpackOutcomes, withTenant } from "../../src/state-machine/index.ts";
import { openSnapshots, openState, prepareSnapshotHome } from "./snapshot-home.ts";
import { LogMaker } from "./state-log.ts";

prepareSnapshotHome();

const operation = { kind: "add", key: "hits", by: 1n } as const;
const OPEN: Command = { operation: { kind: "openSession" } };
const KEYED: Command = { operation, idempotency: { kind: "key", key: "order-17" } };

function inSession(session: number): Command {
  return { operation, idempotency: { kind: "session", session, seq: 1, firstUnanswered: 1 } };
}

function of(tenant: string | undefined, command: Command): Item {
  return { kind: "command", command: withTenant(command, tenant) };
}

it("after a node restores a received snapshot, client sessions and idempotency keys are still private to the tenant that created them", async () => {
  const log = new LogMaker(1);
  const leader = await openState("leader.db");
  const first = [of("acme", OPEN), of("globex", OPEN), of("acme", inSession(1)), of("acme", KEYED)];
  await leader.apply([log.commands(first)], false);
  const taken = await openSnapshots("taken");
  const manifest = await taken.take(leader);

  const received = await openSnapshots("received");
  const incoming = await received.receive(manifest);
  await incoming.write(readFileSync(taken.hold(manifest.meta) ?? ""));
  expect(await incoming.finish()).toBe(true);
  const follower = await openState("follower.db");
  await follower.restore(received.hold(manifest.meta) ?? "", manifest);

  const [replayed, counted] = [true, false].map((replayed) => ({ kind: "done", replayed }));
  const expired = { code: "SESSION_EXPIRED" };
  const retries = [
    [of("acme", inSession(1)), replayed],
    [of("globex", inSession(1)), expired],
    [of(undefined, inSession(1)), expired],
    [of("acme", inSession(2)), expired],
    [of("globex", inSession(2)), counted],
    [of("acme", KEYED), replayed],
    [of("globex", KEYED), counted],
    [of(undefined, KEYED), counted],
  ] as const;
  const items = retries.map(([item]) => item);
  const entry = log.commands(items);
  const { outcomes } = await follower.apply([entry], true);
  expect(unpackOutcomes(defined(outcomes[0], "test: the entry has outcomes"), items)).toMatchObject(
    retries.map(([, outcome]) => ({ outcome })),
  );
  await leader.apply([entry], false);
  expect(await follower.totals()).toEqual(await leader.totals());
});
