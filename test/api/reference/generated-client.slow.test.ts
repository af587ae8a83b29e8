/** A client that @hey-api/openapi-ts generates from a real node's document. The generator needs TypeScript 5, so it has its own folder. */

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it, onTestFinished } from "vitest";
import { RaftallyClient } from "../../../src/client/index.ts";
import { startTestNode } from "../../../src/testing/index.ts";
import { requires } from "../../support/capability.ts";

const GENERATOR = join(import.meta.dirname, "../generator/node_modules/.bin/openapi-ts");

const PROGRAM = `
import { client } from "./sdk/client.gen.ts";
import * as sdk from "./sdk/index.ts";

const [baseUrl, auth] = process.argv.slice(2);
client.setConfig({ baseUrl, auth });
const path = { key: "visits" };
const results = [
  await sdk.incrementCounter({ path, body: { by: 3 } }),
  await sdk.readCounter({ path }),
  await sdk.readPermissions(),
];
console.log(JSON.stringify(results.map(({ data, error }) => data ?? error)));
`;

it("a client generated from the OpenAPI document can increment and read a counter with a token, and gets TOKEN_REQUIRED without one", {
  timeout: 120_000,
}, async (context) => {
  requires(context, "openapi-generator");
  const cwd = mkdtempSync(join(tmpdir(), "raftally-generated-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const node = await startTestNode();
  onTestFinished(node.stop);
  const operator = new RaftallyClient({ urls: [node.url], token: node.token });
  const { token } = await operator.createToken("app", { read: [""], count: [""] });
  await operator.setAccess({});

  const run = (...args: string[]) => promisify(execFile)(process.execPath, args, { cwd });
  writeFileSync(join(cwd, "package.json"), '{"type":"module"}');
  writeFileSync(join(cwd, "main.js"), PROGRAM);
  const config = { input: `${node.url}/openapi.json`, output: { path: "sdk", module: { extension: ".ts" } } };
  writeFileSync(join(cwd, "openapi-ts.config.js"), `export default ${JSON.stringify(config)};`);
  await run(GENERATOR);

  const call = async (...auth: string[]) => JSON.parse((await run("main.js", node.url, ...auth)).stdout);
  expect(await call()).toMatchObject([{ code: "TOKEN_REQUIRED" }, { code: "TOKEN_REQUIRED" }, { may: {} }]);
  expect(await call(token)).toMatchObject([{ value: 3 }, { value: 3 }, { token: "app" }]);
});
