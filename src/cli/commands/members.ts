/** `raftally member`: lists and changes the members of a running cluster. */

import { type MembershipChange, printExact } from "../../client/index.ts";
import {
  type Command,
  type CommandGroup,
  command,
  EXIT,
  LONG_TIMEOUT_DEFAULTS,
  type Parsed,
  USUAL_EXITS,
  WRITE_EXITS,
} from "../command.ts";
import type { MemberSession } from "../member-change.ts";
import { formatMembership, membershipJson, roleOf } from "../membership.ts";
import { CLIENT_OPTIONS, type ClientValues, SHARED } from "../options.ts";
import { createClient, explainingErrors } from "../request.ts";
import type { Terminal } from "../terminal.ts";
import { url as readUrl } from "../values.ts";

export const MEMBER_GROUP: CommandGroup = {
  name: "member",
  summary: "see who belongs to a cluster, and change that while it runs",
  about: [
    "A cluster needs a majority of its voters: 3 voters tolerate 1 failure, 5 tolerate 2; an even number " +
      "tolerates no more than the odd number below it. A learner copies everything and has no vote. Each " +
      "voter begins as a learner, so a new node never weakens the cluster. Changes are made one at a time, " +
      "and clients do not notice them.",
    "Ids are never reused: a node that lost its disk comes back under a new id, with raftally member " +
      "replace.",
  ],
};

const CHANGE_OPTIONS = { dryRun: SHARED.dryRun, ...CLIENT_OPTIONS };

const memberList = command({
  name: "member list",
  aliases: ["member ls"],
  summary: "show the members: who votes, who leads, who is reached, who catches up",
  about: [
    "Asks the leader, which knows the progress of all members, or without a leader the given node. Also " +
      "prints how many voters may fail.",
  ],
  positionals: [],
  unflagged: ["url"],
  options: CLIENT_OPTIONS,
  examples: [{ description: "the members of the local cluster", line: "raftally member list" }],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    return explainingErrors(parsed, terminal, "list the members", async () => {
      const { members } = await createClient(parsed.values).members();
      if (parsed.values.json) terminal.out(printExact(membershipJson(members), 2));
      else for (const line of formatMembership(members)) terminal.out(line);
      return EXIT.done;
    });
  },
});

const memberAdd = command({
  name: "member add",
  summary: "add a waiting node, as a learner without a vote",
  about: [
    "URL is the client address of a new node, which was started with raftally serve --join and an empty " +
      "data directory. The node becomes a learner. When this command ends it has copied everything, and " +
      "raftally member promote can give it a vote.",
    "Only a node that was started with --join-as wait needs this command. Others join by themselves.",
  ],
  positionals: ["URL"],
  options: CHANGE_OPTIONS,
  defaults: LONG_TIMEOUT_DEFAULTS,
  examples: [
    {
      description: "start a fourth node, which waits, and add it from another terminal",
      line:
        "raftally serve --id n4 --join 10.0.0.1:4100 --join-as wait --listen 10.0.0.4:4000 --listen-peer 10.0.0.4:4100\n" +
        "raftally member add http://10.0.0.4:4000 --url http://10.0.0.1:4000",
    },
    { description: "what it would mean", line: "raftally member add http://10.0.0.4:4000 --dry-run" },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [url = ""] = parsed.positionals;
    return explainingErrors(parsed, terminal, `add the node at ${url}`, async () => {
      const session = await beginChange(parsed, terminal);
      const member = await session.waitingNode(url);
      const request: MembershipChange = { kind: "add", member };
      if (parsed.values.dryRun) return session.plan(request);
      const members = await session.add(member);
      const role = members.find(({ id }) => id === member.id)?.role;
      const vote = `It has no vote: raftally member promote ${member.id} gives it one.`;
      return session.done(request, [
        `${member.id} is a ${role ?? "learner"} and has caught up.`,
        ...(role === "learner" ? [vote] : []),
      ]);
    });
  },
});

const memberPromote = command({
  name: "member promote",
  summary: "give a learner a vote",
  about: [
    "Waits until the learner has caught up. Promote two learners to keep the number of voters odd: 3 " +
      "voters tolerate 1 failure, 4 voters 1, 5 voters 2.",
  ],
  positionals: ["ID"],
  options: CHANGE_OPTIONS,
  defaults: LONG_TIMEOUT_DEFAULTS,
  examples: [{ description: "n4 gets a vote", line: "raftally member promote n4" }],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [id = ""] = parsed.positionals;
    return explainingErrors(parsed, terminal, `give ${id} a vote`, async () => {
      const session = await beginChange(parsed, terminal);
      const request: MembershipChange = { kind: "promote", id };
      if (parsed.values.dryRun) return session.plan(request);
      const before = await session.members();
      if (roleOf(before, id) === "voter") return session.done(request, [`${id} has a vote already.`]);
      if (roleOf(before, id) === "learner") await session.change.waitForCatchUp(id);
      await session.change.apply(request, (members) => roleOf(members, id) === "voter");
      return session.done(request, [`${id} votes now.`]);
    });
  },
});

const memberRemove = command({
  name: "member remove",
  aliases: ["member rm", "member delete"],
  summary: "remove a voter or a learner, for good",
  about: [
    "The node may be down. If it is up, its process stops by itself; if it leads, another node takes " +
      "over. Its id and its data directory can never be used again: a new node takes a new id. Refused if " +
      "the remaining reachable voters would be no majority.",
  ],
  positionals: ["ID"],
  options: CHANGE_OPTIONS,
  defaults: LONG_TIMEOUT_DEFAULTS,
  examples: [
    { description: "what it would mean", line: "raftally member remove n2 --dry-run" },
    { description: "n2 leaves", line: "raftally member remove n2" },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [id = ""] = parsed.positionals;
    return explainingErrors(parsed, terminal, `remove ${id}`, async () => {
      const session = await beginChange(parsed, terminal);
      const request: MembershipChange = { kind: "remove", id };
      if (parsed.values.dryRun) return session.plan(request);
      await session.remove(request);
      return session.done(request, [`${id} was removed.`, REMOVAL_NOTE]);
    });
  },
});

/** Printed after a member has been removed. */
const REMOVAL_NOTE =
  "If it runs it stops by itself. Its id and its data directory never come back; the directory can be deleted.";

const memberReplace = command({
  name: "member replace",
  summary: "replace a lost or old node by a new one, in one change",
  about: [
    "NEW is the id of a learner, or the URL of a node that waits to be added. When NEW has joined and " +
      "caught up, one change gives it the vote of OLD and removes OLD, so the number of voters never " +
      "drops. OLD may be up, down or lost. Afterwards it can be switched off, and can never come back.",
  ],
  positionals: ["OLD", "NEW"],
  options: CHANGE_OPTIONS,
  defaults: LONG_TIMEOUT_DEFAULTS,
  examples: [
    {
      description: "the disk of n2 is lost: start n4 on a new one, and put it in the place of n2",
      line:
        "raftally serve --id n4 --join 10.0.0.1:4100 --listen 10.0.0.2:4000 --listen-peer 10.0.0.2:4100\n" +
        "raftally member replace n2 n4 --url http://10.0.0.1:4000",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [old = "", given = ""] = parsed.positionals;
    return explainingErrors(parsed, terminal, `replace ${old} by ${given}`, async () => {
      const session = await beginChange(parsed, terminal);
      const waiting = readUrl(given).ok ? await session.waitingNode(given) : undefined;
      const by = waiting?.id ?? given;
      const request: MembershipChange = { kind: "replace", id: old, by };
      if (parsed.values.dryRun) return session.plan(request);
      if (waiting !== undefined) await session.add(waiting);
      await session.change.waitForJoin(by);
      await session.change.waitForCatchUp(by);
      session.report(`${by} takes the place of ${old}`);
      await session.change.apply(
        request,
        (members) => roleOf(members, old) === undefined && roleOf(members, by) === "voter",
      );
      const lines = [`${by} has taken the place of ${old}, which may be switched off.`, REMOVAL_NOTE];
      return session.done(request, lines);
    });
  },
});

const memberTransfer = command({
  name: "member transfer",
  summary: "hand leadership to another voter",
  about: [
    "To ID, or to the voter with the most complete log. Writes wait for a few milliseconds. A node that " +
      "is stopped with SIGTERM does this by itself.",
  ],
  positionals: ["[ID]"],
  options: CLIENT_OPTIONS,
  defaults: { timeout: "30s" },
  examples: [
    { description: "any other voter", line: "raftally member transfer" },
    { description: "n2", line: "raftally member transfer n2" },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [to] = parsed.positionals;
    const operation = to === undefined ? "hand leadership over" : `hand leadership to ${to}`;
    return explainingErrors(parsed, terminal, operation, async () => {
      const leader = await createClient(parsed.values).transfer(to);
      if (parsed.values.json) terminal.out(printExact({ leader: { ...leader } }));
      else terminal.out(`${leader.id} leads now.`);
      return EXIT.done;
    });
  },
});

async function beginChange(parsed: Parsed<ClientValues>, terminal: Terminal): Promise<MemberSession> {
  const { MemberSession } = await import("../member-change.ts");
  return new MemberSession(parsed, terminal);
}

export const MEMBER_COMMANDS: readonly Command[] = [
  memberList,
  memberAdd,
  memberPromote,
  memberRemove,
  memberReplace,
  memberTransfer,
];
