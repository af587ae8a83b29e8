/** `raftally member`: lists and changes the members of a running cluster. */

import { type MembershipChange, printExact } from "../../client/index.ts";
import {
  CLIENT_OPTIONS,
  type ClientValues,
  type Command,
  type CommandGroup,
  command,
  createClient,
  EXIT,
  explainingErrors,
  formatMembership,
  LONG_TIMEOUT_DEFAULTS,
  membershipJson,
  type Parsed,
  url as readUrl,
  roleOf,
  SHARED,
  type Terminal,
  USUAL_EXITS,
  WRITE_EXITS,
} from "../shared/index.ts";
import type { MemberSession } from "./member-change.ts";

export const MEMBER_GROUP: CommandGroup = {
  name: "member",
  summary: "list, add, remove and replace the members of a cluster",
  about: [
    "A cluster is available while a majority of its voters is running: 3 voters tolerate 1 failure, and 5 " +
      "tolerate 2. An even number of voters tolerates no more failures than the odd number below it. A " +
      "learner replicates all data but does not vote. Every new node starts as a learner, so adding a node " +
      "does not reduce availability. Membership changes are applied one at a time and do not interrupt " +
      "clients.",
    "Node IDs cannot be reused. If a node loses its disk, start it with a new ID and run raftally member " +
      "replace.",
  ],
};

const CHANGE_OPTIONS = { dryRun: SHARED.dryRun, ...CLIENT_OPTIONS };

const memberList = command({
  name: "member list",
  aliases: ["member ls"],
  summary: "list the members with their role, reachability and progress",
  about: [
    "Queries the leader, which tracks the progress of all members. If there is no leader, queries the node " +
      "in --url. Also prints how many voter failures the cluster can tolerate.",
  ],
  positionals: [],
  unflagged: ["url"],
  options: CLIENT_OPTIONS,
  examples: [{ description: "list the members of the local cluster", line: "raftally member list" }],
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
  summary: "add a waiting node as a learner",
  about: [
    "URL is the HTTP address of a new node that was started with raftally serve --join and an empty data " +
      "directory. The command adds the node as a learner and waits until it has caught up. To make it a " +
      "voter, run raftally member promote.",
    "This command is needed only for a node that was started with --join-as wait. Other nodes join " +
      "automatically.",
  ],
  positionals: ["URL"],
  options: CHANGE_OPTIONS,
  defaults: LONG_TIMEOUT_DEFAULTS,
  examples: [
    {
      description: "start a fourth node, then add it from another terminal",
      line:
        "raftally serve --id n4 --join 10.0.0.1:4100 --join-as wait --listen 10.0.0.4:4000 --listen-peer 10.0.0.4:4100\n" +
        "raftally member add http://10.0.0.4:4000 --url http://10.0.0.1:4000",
    },
    { description: "preview the change", line: "raftally member add http://10.0.0.4:4000 --dry-run" },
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
      const vote = `To make it a voter, run raftally member promote ${member.id}.`;
      return session.done(request, [
        `${member.id} is a ${role ?? "learner"} and has caught up.`,
        ...(role === "learner" ? [vote] : []),
      ]);
    });
  },
});

const memberPromote = command({
  name: "member promote",
  summary: "promote a learner to a voter",
  about: [
    "Waits until the learner has caught up, then makes it a voter. Promote learners in pairs to keep the " +
      "number of voters odd: 3 or 4 voters tolerate 1 failure, and 5 voters tolerate 2.",
  ],
  positionals: ["ID"],
  options: CHANGE_OPTIONS,
  defaults: LONG_TIMEOUT_DEFAULTS,
  examples: [{ description: "make n4 a voter", line: "raftally member promote n4" }],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [id = ""] = parsed.positionals;
    return explainingErrors(parsed, terminal, `promote ${id}`, async () => {
      const session = await beginChange(parsed, terminal);
      const request: MembershipChange = { kind: "promote", id };
      if (parsed.values.dryRun) return session.plan(request);
      const before = await session.members();
      if (roleOf(before, id) === "voter") return session.done(request, [`${id} is already a voter.`]);
      if (roleOf(before, id) === "learner") await session.change.waitForCatchUp(id);
      await session.change.apply(request, (members) => roleOf(members, id) === "voter");
      return session.done(request, [`${id} is now a voter.`]);
    });
  },
});

const memberRemove = command({
  name: "member remove",
  aliases: ["member rm", "member delete"],
  summary: "remove a voter or a learner permanently",
  about: [
    "The node may be running or down. A running node exits when it is removed. If it is the leader, " +
      "another node takes over. The node's ID and data directory can never be used again. The command is " +
      "refused if the remaining reachable voters would not form a majority.",
  ],
  positionals: ["ID"],
  options: CHANGE_OPTIONS,
  defaults: LONG_TIMEOUT_DEFAULTS,
  examples: [
    { description: "preview the change", line: "raftally member remove n2 --dry-run" },
    { description: "remove n2", line: "raftally member remove n2" },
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

const REMOVAL_NOTE =
  "If the node is running, it stops automatically. Its ID and data directory cannot be used again, and " +
  "you can delete the directory.";

const memberReplace = command({
  name: "member replace",
  summary: "replace a member with a new node",
  about: [
    "NEW is the ID of a learner, or the URL of a node that is waiting to be added. The command waits until " +
      "NEW has joined and caught up. It then promotes NEW and removes OLD in a single change, so the number " +
      "of voters never drops. OLD may be running, down or lost. Afterwards, OLD can be switched off and can " +
      "never rejoin.",
  ],
  positionals: ["OLD", "NEW"],
  options: CHANGE_OPTIONS,
  defaults: LONG_TIMEOUT_DEFAULTS,
  examples: [
    {
      description: "replace n2, which lost its disk, with the new node n4",
      line:
        "raftally serve --id n4 --join 10.0.0.1:4100 --listen 10.0.0.2:4000 --listen-peer 10.0.0.2:4100\n" +
        "raftally member replace n2 n4 --url http://10.0.0.1:4000",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [old = "", given = ""] = parsed.positionals;
    return explainingErrors(parsed, terminal, `replace ${old} with ${given}`, async () => {
      const session = await beginChange(parsed, terminal);
      const waiting = readUrl(given).ok ? await session.waitingNode(given) : undefined;
      const by = waiting?.id ?? given;
      const request: MembershipChange = { kind: "replace", id: old, by };
      if (parsed.values.dryRun) return session.plan(request);
      if (waiting !== undefined) await session.add(waiting);
      await session.change.waitForJoin(by);
      await session.change.waitForCatchUp(by);
      session.report(`replacing ${old} with ${by}`);
      await session.change.apply(
        request,
        (members) => roleOf(members, old) === undefined && roleOf(members, by) === "voter",
      );
      const lines = [`${by} has replaced ${old}, which can be switched off.`, REMOVAL_NOTE];
      return session.done(request, lines);
    });
  },
});

const memberTransfer = command({
  name: "member transfer",
  summary: "transfer leadership to another voter",
  about: [
    "Transfers leadership to ID, or by default to the voter with the most complete log. Writes pause for a " +
      "few milliseconds. A leader that is stopped with SIGTERM transfers leadership automatically.",
  ],
  positionals: ["[ID]"],
  options: CLIENT_OPTIONS,
  defaults: { timeout: "30s" },
  examples: [
    { description: "transfer leadership to any other voter", line: "raftally member transfer" },
    { description: "transfer leadership to n2", line: "raftally member transfer n2" },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [to] = parsed.positionals;
    const operation = to === undefined ? "transfer leadership" : `transfer leadership to ${to}`;
    return explainingErrors(parsed, terminal, operation, async () => {
      const leader = await createClient(parsed.values).transfer(to);
      if (parsed.values.json) terminal.out(printExact({ leader: { ...leader } }));
      else terminal.out(`${leader.id} is now the leader.`);
      return EXIT.done;
    });
  },
});

async function beginChange(parsed: Parsed<ClientValues>, terminal: Terminal): Promise<MemberSession> {
  const { MemberSession } = await import("./member-change.ts");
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
