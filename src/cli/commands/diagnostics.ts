/** The commands that show the state of a cluster. */

import { NodeClient, NoResponse } from "../../client/index.ts";
import { type Command, command, EXIT, USUAL_EXITS } from "../command.ts";
import { CLIENT_OPTIONS, SHARED, toggle } from "../options.ts";
import { systemReason } from "../output.ts";
import { DOCTOR_OPTIONS } from "./lazy-options.ts";

const statusCommand = command({
  name: "status",
  summary: "show the nodes of a cluster: who leads, who is behind, who is down",
  about: [
    "Asks every member, at its own URL or else through a given URL. Exits with 1 if there is no leader.",
  ],
  positionals: [],
  unflagged: ["url"],
  options: CLIENT_OPTIONS,
  examples: [{ description: "the local cluster", line: "raftally status" }],
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await import("../status.ts")).status(parsed, terminal),
});

export const healthCommand = command({
  name: "health",
  summary: "ask one node whether it can serve; exits with 0 or 1",
  about: ["For supervisors and containers. Asks one node: of several URLs only the first counts."],
  positionals: [],
  unflagged: ["url"],
  options: {
    live: toggle("live", "Ask only whether the process runs, not whether it can serve."),
    url: SHARED.url,
    tlsCa: SHARED.tlsCa,
    timeout: SHARED.timeout,
  },
  examples: [
    { description: "can it serve?", line: "raftally health" },
    { description: "does the process run?", line: "raftally health --live" },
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
    try {
      const response = await new NodeClient(url).probe(name, { timeoutMs: timeout });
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
  summary: "look at a running cluster or a data directory, and say what is wrong and what to do",
  about: [
    "Asks the given nodes and those that they name, and compares their answers: leader, lag, " +
      "reachability, clocks, versions, digests, fsync times. With --data it also checks a data directory, " +
      "of one node or of a local cluster, and measures the disk, whether the node runs or not; without " +
      "--url it does only that. It changes nothing.",
    "Each finding says what is wrong, what to do, and which section of docs/operations.md explains more; " +
      "every node serves that page at /docs/operations. Exits with 0 if all is well, 1 if something is " +
      "wrong, 2 if it could not look.",
  ],
  positionals: [],
  unflagged: ["url"],
  options: DOCTOR_OPTIONS,
  examples: [
    { description: "the local cluster", line: "raftally doctor" },
    {
      description: "a cluster, and the directory of the node on this machine",
      line: "raftally doctor --url http://10.0.0.1:4000 --data /var/lib/raftally",
    },
    {
      description: "only a directory, of a node that does not start",
      line: "raftally doctor --data /var/lib/raftally",
    },
  ],
  exits: ["healthy", "unhealthy", "blind"],
  run: async (parsed, terminal) => (await import("../doctor.ts")).doctor(parsed, terminal),
});

export const DIAGNOSTIC_COMMANDS: readonly Command[] = [statusCommand, healthCommand, doctorCommand];
