/** `raftally member`: lists and changes the members of a running cluster. */

import { type MembershipChange, printExact } from "../../client/index.ts";
import { asking, clientFor } from "../ask.ts";
import {
  type Command,
  type CommandGroup,
  command,
  EXIT,
  LONG_TIMEOUT,
  type Parsed,
  USUAL_EXITS,
  WRITE_EXITS,
} from "../command.ts";
import type { MemberCommand } from "../member.ts";
import { membershipJson, roleOf, showMembership } from "../membership.ts";
import { CLIENT_OPTIONS, type ClientValues, SHARED } from "../options.ts";
import type { Terminal } from "../output.ts";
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
  examples: [{ does: "the members of the local cluster", line: "raftally member list" }],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    return asking(parsed, terminal, "list the members", async () => {
      const { members } = await clientFor(parsed.values).members();
      if (parsed.values.json) terminal.out(printExact(membershipJson(members), 2));
      else for (const line of showMembership(members)) terminal.out(line);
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
  defaults: LONG_TIMEOUT,
  examples: [
    {
      does: "start a fourth node, which waits, and add it from another terminal",
      line:
        "raftally serve --id n4 --join 10.0.0.1:4100 --join-as wait --listen 10.0.0.4:4000 --listen-peer 10.0.0.4:4100\n" +
        "raftally member add http://10.0.0.4:4000 --url http://10.0.0.1:4000",
    },
    { does: "what it would mean", line: "raftally member add http://10.0.0.4:4000 --dry-run" },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [url = ""] = parsed.positionals;
    return asking(parsed, terminal, `add the node at ${url}`, async () => {
      const work = await beginChange(parsed, terminal);
      const member = await work.waitingNode(url);
      const request: MembershipChange = { kind: "add", member };
      if (parsed.values.dryRun) return work.plan(request);
      const members = await work.add(member);
      const role = members.find(({ id }) => id === member.id)?.role;
      const vote = `It has no vote: raftally member promote ${member.id} gives it one.`;
      return work.done(request, [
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
  defaults: LONG_TIMEOUT,
  examples: [{ does: "n4 gets a vote", line: "raftally member promote n4" }],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [id = ""] = parsed.positionals;
    return asking(parsed, terminal, `give ${id} a vote`, async () => {
      const work = await beginChange(parsed, terminal);
      const request: MembershipChange = { kind: "promote", id };
      if (parsed.values.dryRun) return work.plan(request);
      const before = await work.members();
      if (roleOf(before, id) === "voter") return work.done(request, [`${id} has a vote already.`]);
      if (roleOf(before, id) === "learner") await work.change.caughtUp(id);
      await work.change.carryOut(request, (members) => roleOf(members, id) === "voter");
      return work.done(request, [`${id} votes now.`]);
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
  defaults: LONG_TIMEOUT,
  examples: [
    { does: "what it would mean", line: "raftally member remove n2 --dry-run" },
    { does: "n2 leaves", line: "raftally member remove n2" },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [id = ""] = parsed.positionals;
    return asking(parsed, terminal, `remove ${id}`, async () => {
      const work = await beginChange(parsed, terminal);
      const request: MembershipChange = { kind: "remove", id };
      if (parsed.values.dryRun) return work.plan(request);
      await work.remove(request);
      return work.done(request, [`${id} was removed.`, FAREWELL]);
    });
  },
});

/** Follows each removal. */
const FAREWELL =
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
  defaults: LONG_TIMEOUT,
  examples: [
    {
      does: "the disk of n2 is lost: start n4 on a new one, and put it in the place of n2",
      line:
        "raftally serve --id n4 --join 10.0.0.1:4100 --listen 10.0.0.2:4000 --listen-peer 10.0.0.2:4100\n" +
        "raftally member replace n2 n4 --url http://10.0.0.1:4000",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [old = "", given = ""] = parsed.positionals;
    return asking(parsed, terminal, `replace ${old} by ${given}`, async () => {
      const work = await beginChange(parsed, terminal);
      const waiting = readUrl(given).ok ? await work.waitingNode(given) : undefined;
      const by = waiting?.id ?? given;
      const request: MembershipChange = { kind: "replace", id: old, by };
      if (parsed.values.dryRun) return work.plan(request);
      if (waiting !== undefined) await work.add(waiting);
      await work.change.joined(by);
      await work.change.caughtUp(by);
      work.say(`${by} takes the place of ${old}`);
      await work.change.carryOut(
        request,
        (members) => roleOf(members, old) === undefined && roleOf(members, by) === "voter",
      );
      const lines = [`${by} has taken the place of ${old}, which may be switched off.`, FAREWELL];
      return work.done(request, lines);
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
    { does: "any other voter", line: "raftally member transfer" },
    { does: "n2", line: "raftally member transfer n2" },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [to] = parsed.positionals;
    const doing = to === undefined ? "hand leadership over" : `hand leadership to ${to}`;
    return asking(parsed, terminal, doing, async () => {
      const leader = await clientFor(parsed.values).transfer(to);
      if (parsed.values.json) terminal.out(printExact({ leader: { ...leader } }));
      else terminal.out(`${leader.id} leads now.`);
      return EXIT.done;
    });
  },
});

async function beginChange(parsed: Parsed<ClientValues>, terminal: Terminal): Promise<MemberCommand> {
  const { MemberCommand } = await import("../member.ts");
  return new MemberCommand(parsed, terminal);
}

export const MEMBER_COMMANDS: readonly Command[] = [
  memberList,
  memberAdd,
  memberPromote,
  memberRemove,
  memberReplace,
  memberTransfer,
];
