import { type Command, command, USUAL_EXITS } from "../command.ts";
import { SHARED } from "../options.ts";
import { CLUSTER_OPTIONS } from "./lazy-options.ts";
import { SERVE_OPTIONS } from "./serve-options.ts";

export const clusterCommand = command({
  name: "cluster",
  summary: "run a whole cluster on this machine, to try it or to develop against it",
  about: [
    "Starts each node (n1, n2, …) as a process with its own directory and log in the data directory. A " +
      "node that dies is started again. Ctrl-C stops all nodes; the next start continues with every count.",
    "The first start fixes the number of nodes and their ports.",
  ],
  positionals: [],
  unflagged: ["nodes"],
  options: CLUSTER_OPTIONS,
  examples: [
    { description: "three nodes on ports 4000 to 4002", line: "raftally cluster" },
    {
      description: "three that raftally local may break, as npm start does",
      line: "raftally cluster --chaos",
    },
    {
      description: "five of them, elsewhere",
      line: "raftally cluster --nodes 5 --port 7000 --data /var/tmp/five",
    },
  ],
  exits: USUAL_EXITS,
  isLongRunning: true,
  run: async (parsed, terminal) => (await import("../local/cluster.ts")).cluster(parsed, terminal),
});

const rollingRestartCommand = command({
  name: "rolling-restart",
  summary: "restart every node of a local cluster, one after the other, while it serves",
  about: [
    "Restarts the nodes of the cluster that raftally cluster runs in the data directory. Each waits " +
      "until the previous one is ready and has caught up. The leader is last, and hands leadership over " +
      "first. Clients that retry notice nothing. Refused while a node is down.",
    "Ctrl-C ends it after the node that is being restarted.",
  ],
  positionals: [],
  options: { data: SHARED.data },
  examples: [{ description: "after npm install brought a new version", line: "raftally rolling-restart" }],
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await import("../local/requests.ts")).rollingRestart(parsed, terminal),
});

export const serveCommand = command({
  name: "serve",
  summary: "run one node",
  about: [
    "With an empty data directory, --members forms a new cluster with the other nodes in the list, and " +
      "--join or --discover joins a running one. With both, the nodes in the list form the cluster and any " +
      "other node joins it, so all nodes can share their settings. A cluster of one node needs " +
      "--new-cluster at its first start.",
    "Later starts continue from the data directory, which holds the id and the cluster, and ignore the " +
      "options for forming and joining. If the addresses of the node change, give the new ones in its row " +
      "of --members, or with --advertise and --advertise-peer; the node tells the others. SIGTERM stops it " +
      "gracefully: it hands leadership over, finishes the requests in flight, and exits with 0.",
  ],
  positionals: [],
  options: SERVE_OPTIONS,
  examples: [
    {
      description: "a cluster of one node, for the first time",
      line: "raftally serve --id n1 --cluster-id shop --new-cluster",
    },
    {
      description: "the first of three machines (with the same RAFTALLY_SECRET on each)",
      line:
        "export RAFTALLY_MEMBERS=n1=10.0.0.1:4100@http://10.0.0.1:4000,n2=10.0.0.2:4100@http://10.0.0.2:4000," +
        "n3=10.0.0.3:4100@http://10.0.0.3:4000\n" +
        "raftally serve --id n1 --cluster-id shop --data /var/lib/raftally \\\n" +
        "  --listen 10.0.0.1:4000 --listen-peer 10.0.0.1:4100",
    },
    {
      description: "a fourth one, which joins them, copies everything, and gets a vote",
      line:
        "raftally serve --id n4 --join 10.0.0.1:4100,10.0.0.2:4100 --join-as voter --data /var/lib/raftally \\\n" +
        "  --listen 10.0.0.4:4000 --listen-peer 10.0.0.4:4100",
    },
  ],
  exits: USUAL_EXITS,
  isLongRunning: true,
  run: async (parsed, terminal, adapt) => (await import("../serve.ts")).serve(parsed, terminal, adapt),
});

export const NODE_COMMANDS: readonly Command[] = [clusterCommand, rollingRestartCommand, serveCommand];
