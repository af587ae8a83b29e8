/** The commands that show the state of a cluster. */

import { NodeClient, NoResponse } from "../../client/index.ts";
import { DOCTOR_OPTIONS } from "../lazy-options.ts";
import {
  CLIENT_OPTIONS,
  type Command,
  command,
  EXIT,
  SHARED,
  systemReason,
  toggle,
  USUAL_EXITS,
} from "../shared/index.ts";

const statusCommand = command({
  name: "status",
  summary: "show the role and progress of each node",
  about: [
    "Shows which node is the leader, and which nodes are behind or down. Each member is queried at its own " +
      "URL, or through a URL from --url if that fails. Exits with 1 if there is no leader.",
  ],
  positionals: [],
  unflagged: ["url"],
  options: CLIENT_OPTIONS,
  examples: [{ description: "show the status of the local cluster", line: "raftally status" }],
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await import("./status.ts")).status(parsed, terminal),
});

export const healthCommand = command({
  name: "health",
  summary: "check whether one node is ready to serve requests",
  about: [
    "Exits with 0 if the node is ready, and with 1 otherwise. Use it as a health check for process " +
      "supervisors and containers. If --url lists several nodes, only the first is checked.",
  ],
  positionals: [],
  unflagged: ["url"],
  options: {
    live: toggle("live", "Check only that the process is running (liveness), not that it is ready."),
    url: SHARED.url,
    tlsCa: SHARED.tlsCa,
    timeout: SHARED.timeout,
  },
  examples: [
    { description: "check readiness", line: "raftally health" },
    { description: "check liveness", line: "raftally health --live" },
  ],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    const {
      url: [url = ""],
      timeout,
      live,
    } = parsed.values;
    const name = live ? "livez" : "readyz";
    const probe = `${url}/${name}`;
    const { fetchRedialing } = await import("../survey/index.ts");
    try {
      const response = await new NodeClient(url, { fetch: fetchRedialing }).probe(name, {
        timeoutMs: timeout,
      });
      const text = response.text.trim();
      if (response.status === 200) {
        terminal.out(text);
        return EXIT.done;
      }
      terminal.error(text === "" ? `${probe} answered ${response.status}` : text);
    } catch (error) {
      if (!(error instanceof NoResponse)) throw error;
      const reason = error.timedOut ? `no answer in ${timeout / 1_000} s` : systemReason(error.cause);
      terminal.error(`${probe} did not answer: ${reason}`);
    }
    return EXIT.failed;
  },
});

const doctorCommand = command({
  name: "doctor",
  summary: "diagnose problems in a cluster or a data directory",
  about: [
    "Queries the nodes in --url and the other members of their cluster, and compares their leader, " +
      "replication lag, connectivity, clocks, versions, digests and fsync times. The command changes " +
      "nothing.",
    "With --data, it also checks the data directory of a node or a local cluster, and measures " +
      "the disk. The node may be running or stopped. With --data and no --url, only the directory is checked.",
    "Each finding describes the problem and the fix, and refers to a section of the manual, which every " +
      "node serves at /docs.",
  ],
  positionals: [],
  unflagged: ["url"],
  options: DOCTOR_OPTIONS,
  examples: [
    { description: "check the local cluster", line: "raftally doctor" },
    {
      description: "check a cluster and the data directory of the node on this machine",
      line: "raftally doctor --url http://10.0.0.1:4000 --data /var/lib/raftally",
    },
    {
      description: "check only the data directory of a node that does not start",
      line: "raftally doctor --data /var/lib/raftally",
    },
  ],
  exits: ["healthy", "unhealthy", "unchecked"],
  run: async (parsed, terminal) => (await import("../doctor/doctor.ts")).doctor(parsed, terminal),
});

export const DIAGNOSTIC_COMMANDS: readonly Command[] = [statusCommand, healthCommand, doctorCommand];
