/** Files that cannot import src/base/node-flags.ts must repeat its flags. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { NODE_FLAGS } from "../../../src/base/index.ts";

const ROOT = join(import.meta.dirname, "../../..");
const FLAGS = NODE_FLAGS.join(" ");
const LISTED = NODE_FLAGS.map((flag) => JSON.stringify(flag)).join(", ");

it.each([
  ["bin/raftally.js", `const FLAGS = [${LISTED}];\n`],
  ["chaos/cluster/node-process.ts", `const NODE_FLAGS: readonly string[] = [${LISTED}];\n`],
  ["Dockerfile", `ENTRYPOINT ["node", ${LISTED}, "bin/raftally.js"]\n`],
  ["examples/kubernetes/raftally.yaml", `exec node ${FLAGS} bin/raftally.js serve `],
  ["package.json", `"raftally": "node ${FLAGS} bin/raftally.js"`],
])("%s starts Node.js with the flags in NODE_FLAGS", (file, line) => {
  expect(readFileSync(join(ROOT, file), "utf8")).toContain(line);
});
