/** Sends requests through the middleware of docs/how-to/close-an-account.md, which hashes its subjects. */

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { blocksOf, ROOT } from "./blocks.ts";
import { programFile } from "./runnable-blocks.ts";
import { PROGRAMS, Scene } from "./scene.ts";

/** The addresses of each client, as a proxy can report them. */
const CLIENTS = [
  [
    "2001:db8:1:2::1",
    "2001:DB8:1:2:aaaa:bbbb:cccc:dddd",
    "2001:0db8:0001:0002::10.0.0.1",
    "[2001:db8:1:2::9]:443",
  ],
  ["2001:db8:1:3::1"],
  ["2001:db8::1", "2001:db8:0:0:1::", "2001:db8::1:2:3:4"],
  ["2001:db8::1:2:3:4:5", "2001:db8:0:1::"],
  ["2001::1:2:3:4:5", "2001:0:0:1::"],
  ["fe80::1%eth0", "fe80::2"],
  ["::1"],
  ["192.0.2.1", "::ffff:192.0.2.1", "::FFFF:c000:201", "192.0.2.1:5000"],
  ["::ffff:192.0.2.2", "192.0.2.2"],
];

const VISITS = `
process.env.SUBJECT_KEY = "a secret";
await client.policies.put("web", { max: 1, window: "1h", algorithm: "sliding" });
app.set("trust proxy", true).get("/", (_, response) => response.end());
const server = app.listen(0, "127.0.0.1");
await new Promise((resolve) => server.once("listening", resolve));
const statuses = {};
for (const ip of ${JSON.stringify(CLIENTS.flat())})
  statuses[ip] = (await fetch("http://127.0.0.1:" + server.address().port, { headers: { "x-forwarded-for": ip } })).status;
const { subjects } = await client.subjects.search("a");
console.log(JSON.stringify({ statuses, subjects: subjects.map(({ subject }) => subject) }));
process.exit();
`;

it("the addresses of one IPv6 network or IPv4 client share a limit, and the cluster stores only hashes", {
  timeout: 60_000,
}, async () => {
  const block = blocksOf("docs/how-to/close-an-account.md").find(({ language }) => language === "ts");
  assert(block !== undefined);
  const scene = await Scene.open(1);
  const file = programFile(block, ".visits.ts");
  mkdirSync(PROGRAMS, { recursive: true });
  const program = block.text
    .replace("raftally-client", `file://${join(ROOT, "src/client/index.ts")}`)
    // On a busy machine, the default timeout would let a request pass.
    .replace('policy: "web",', "$& timeoutMs: 30_000,");
  writeFileSync(file, scene.here(program) + VISITS);
  const { exitCode, out, all } = await scene.program(file);
  expect(exitCode, all).toBe(0);
  expect(JSON.parse(out)).toEqual({
    statuses: Object.fromEntries(CLIENTS.flatMap((ips) => ips.map((ip, at) => [ip, at === 0 ? 200 : 429]))),
    subjects: CLIENTS.map(() => expect.stringMatching(/^[0-9a-f]{64}$/)),
  });
});
