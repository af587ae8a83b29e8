/** `raftally local`: injects faults into a cluster on this machine. */

import { type Command, type CommandGroup, command, SHARED, toggle, USUAL_EXITS } from "../shared/index.ts";

export const LOCAL_GROUP: CommandGroup = {
  name: "local",
  summary: "inject faults into a local cluster",
  about: [
    "Kill, pause, wipe or disconnect the nodes of a cluster that was started on this machine with raftally " +
      "cluster --chaos or npm start. The counts stay exact through all of these faults.",
    "NODE is a node ID such as n1, or the word leader. Only the owner of the data directory can use these " +
      "commands.",
  ],
};

const LOCAL_OPTIONS = { data: SHARED.data, json: SHARED.json };

const launcher = () => import("./launcher-requests.ts");

const status = command({
  name: "local status",
  summary: "show the node processes and the cut links",
  about: [
    "Shows the state of each node process as raftally cluster sees it, and the network links that are cut. " +
      "For the nodes' own view of the cluster, use raftally status.",
  ],
  positionals: [],
  examples: [{ description: "show which nodes are running", line: "raftally local status" }],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localStatus(parsed, terminal),
});

const kill = command({
  name: "local kill",
  summary: "kill a node for 10 s to simulate a crash",
  about: [
    "Sends SIGKILL to the node. The node is restarted automatically after 10 s. To restart it sooner, run " +
      "raftally local start.",
  ],
  examples: [
    { description: "kill the leader to force an election", line: "raftally local kill leader" },
    { description: "kill n2", line: "raftally local kill n2" },
  ],
  positionals: ["NODE"],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localAction("kill", parsed, terminal),
});

const pause = command({
  name: "local pause",
  summary: "pause a node so that it stops responding",
  about: [
    "Sends SIGSTOP to the node. When a paused leader resumes, it acts as the leader until it learns of a " +
      "newer term.",
  ],
  examples: [{ description: "simulate a leader that hangs", line: "raftally local pause leader" }],
  positionals: ["NODE"],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localAction("pause", parsed, terminal),
});

const resume = command({
  name: "local resume",
  summary: "resume a paused node",
  about: ["Sends SIGCONT to a node that was paused with raftally local pause."],
  examples: [{ description: "resume n2", line: "raftally local resume n2" }],
  positionals: ["NODE"],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localAction("resume", parsed, terminal),
});

const restart = command({
  name: "local restart",
  summary: "restart a node gracefully, or start it if it is down",
  about: [
    "If the node is the leader, it transfers leadership before it stops. To restart all nodes one at a " +
      "time, use raftally rolling-restart.",
  ],
  examples: [{ description: "restart n2", line: "raftally local restart n2" }],
  positionals: ["NODE"],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localAction("restart", parsed, terminal),
});

const start = command({
  name: "local start",
  summary: "start a killed node immediately",
  about: ["Starts the node without waiting for its automatic restart. Fails if the node is already running."],
  examples: [{ description: "start n2", line: "raftally local start n2" }],
  positionals: ["NODE"],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localAction("start", parsed, terminal),
});

const wipe = command({
  name: "local wipe",
  summary: "delete a node's data and replace it with a new node",
  about: [
    "Kills the node, deletes its data directory, and starts a node with a new ID at the same addresses. " +
      "The new node joins the cluster, catches up, and replaces the old node as a voter. Prints the new ID. " +
      "Use raftally local status to follow the progress. The command is refused if too few other nodes " +
      "remain to preserve every count.",
  ],
  examples: [{ description: "simulate the loss of n2's disk", line: "raftally local wipe n2" }],
  positionals: ["NODE"],
  options: LOCAL_OPTIONS,
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await launcher()).localAction("wipe", parsed, terminal),
});

const cut = command({
  name: "local cut",
  summary: "partition the network between groups of nodes",
  about: [
    "A GROUP is a comma-separated list of node IDs. The command cuts every link between nodes in different " +
      "groups, and restores all other links. If you specify only one group, it is cut off from all other " +
      "nodes. Clients can still reach every node.",
  ],
  positionals: ["GROUP", "[GROUP]", "[GROUP]"],
  options: {
    oneWay: toggle("one-way", "Drop only the traffic from each group to the groups listed after it."),
    ...LOCAL_OPTIONS,
  },
  examples: [
    { description: "separate n1 from n2 and n3", line: "raftally local cut n1 n2,n3" },
    {
      description: "drop the messages that n1 sends, but not those that it receives",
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
  summary: "restore all network links",
  about: ["Restores every link that was cut with raftally local cut."],
  positionals: [],
  examples: [{ description: "end a network partition", line: "raftally local heal" }],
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
