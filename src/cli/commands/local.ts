/** `raftally local`: injects faults into a cluster on this machine. */

import { type Command, type CommandGroup, command, USUAL_EXITS } from "../command.ts";
import { SHARED, toggle } from "../options.ts";

export const LOCAL_GROUP: CommandGroup = {
  name: "local",
  summary: "break a local cluster on purpose: kill, pause, wipe and cut off its nodes",
  about: [
    "For a cluster on this machine that was started with raftally cluster --chaos, or npm start. " +
      "Whatever you break here, its counts stay exact.",
    "NODE is an id such as n1, or leader. Only the owner of the data directory can use these commands.",
  ],
};

const LOCAL_OPTIONS = { data: SHARED.data, json: SHARED.json };

const launcher = () => import("../local/requests.ts");

const status = command({
  name: "local status",
  summary: "show the processes of the nodes, and which links are cut",
  about: [
    "Shows the launcher's view of its processes. raftally status shows the nodes' view of the cluster.",
  ],
  positionals: [],
  examples: [{ description: "which are up?", line: "raftally local status" }],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localStatus(parsed, terminal),
});

const kill = command({
  name: "local kill",
  summary: "kill a node as a power failure would, for 10 s",
  about: [
    "Uses SIGKILL. The launcher starts the node again after 10 s, or at once with raftally local start.",
  ],
  examples: [
    { description: "another node leads within a second", line: "raftally local kill leader" },
    { description: "kill n2", line: "raftally local kill n2" },
  ],
  positionals: ["NODE"],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localAction("kill", parsed, terminal),
});

const pause = command({
  name: "local pause",
  summary: "pause a node, so that it does not answer",
  about: [
    "Uses SIGSTOP. A paused leader still believes that it leads when it resumes, until it hears of a " +
      "newer term.",
  ],
  examples: [{ description: "a leader that hangs", line: "raftally local pause leader" }],
  positionals: ["NODE"],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localAction("pause", parsed, terminal),
});

const resume = command({
  name: "local resume",
  summary: "resume a paused node",
  about: ["Uses SIGCONT."],
  examples: [{ description: "n2 goes on", line: "raftally local resume n2" }],
  positionals: ["NODE"],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localAction("resume", parsed, terminal),
});

const restart = command({
  name: "local restart",
  summary: "stop a node gracefully and start it again, or start it if it is down",
  about: [
    "It hands leadership over first. raftally rolling-restart does this to all of them, one after the other.",
  ],
  examples: [{ description: "restart n2", line: "raftally local restart n2" }],
  positionals: ["NODE"],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localAction("restart", parsed, terminal),
});

const start = command({
  name: "local start",
  summary: "start a node that was killed, before the launcher does",
  about: ["Refused if it runs."],
  examples: [{ description: "n2 comes back", line: "raftally local start n2" }],
  positionals: ["NODE"],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localAction("start", parsed, terminal),
});

const wipe = command({
  name: "local wipe",
  summary: "destroy a node with its data, and put a fresh one in its place",
  about: [
    "Kills the node, deletes its directory, and starts a node with a new id at the same addresses. The " +
      "new node joins, copies everything, and gets the vote of the old one. Prints the new id; raftally " +
      "local status shows its progress. Refused if the other nodes are too few to hold every count.",
  ],
  examples: [{ description: "the disk of n2 is lost", line: "raftally local wipe n2" }],
  positionals: ["NODE"],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localAction("wipe", parsed, terminal),
});

const cut = command({
  name: "local cut",
  summary: "cut the links between groups of nodes",
  about: [
    "A GROUP is one or more ids, separated by commas. Cuts every link between nodes of different groups, " +
      "and heals all others. A single group is cut off from all other nodes. Clients still reach every " +
      "node.",
  ],
  positionals: ["GROUP", "[GROUP]", "[GROUP]"],
  options: {
    oneWay: toggle("one-way", "Cut only the direction from each group to later groups."),
    ...LOCAL_OPTIONS,
  },
  examples: [
    { description: "n1 on one side, the other two on the other", line: "raftally local cut n1 n2,n3" },
    {
      description: "n1 hears the others, but they do not hear n1",
      line: "raftally local cut n1 n2,n3 --one-way",
    },
  ],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    const groups = parsed.positionals.map((group) => group.split(",").map((id) => id.trim()));
    return (await launcher()).putLinks({ groups, oneWay: parsed.values.oneWay }, parsed, terminal);
  },
});

const heal = command({
  name: "local heal",
  summary: "make every link whole again",
  about: ["Undoes every cut."],
  positionals: [],
  examples: [{ description: "no link is cut", line: "raftally local heal" }],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).putLinks({ groups: [] }, parsed, terminal),
});

export const LOCAL_COMMANDS: readonly Command[] = [
  status,
  kill,
  pause,
  resume,
  restart,
  start,
  wipe,
  cut,
  heal,
];
