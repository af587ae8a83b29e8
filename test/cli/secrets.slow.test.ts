/** No error shows a token, a secret or a private key. url-passwords.slow.test.ts has the passwords of URLs. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { COMMANDS, OPTIONS } from "../../src/cli/commands.ts";
import { deadUrl } from "../client/fake-node.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { Authority } from "../support/certificates.ts";
import { run } from "./processes.ts";
import { raftally } from "./terminal.ts";

const directory = temporaryDirectory();
afterAll(() => directory.remove());
const FILE = join(directory.path, "credentials");
const CERTIFICATE = join(directory.path, "certificate.pem");
writeFileSync(CERTIFICATE, new Authority().cert);
/** The data directory is a file, so the node never starts. */
const SERVE = ["serve", "--id", "n1", "--cluster-id", "c", "--data", CERTIFICATE];

/** Each secret repeats this word, so a message that shows only a part is noticed too. */
const WORD = "Hunter";
const TOKEN = `raftally_${WORD.repeat(7)}x`;
const SECRET = WORD.repeat(4);
const PRIVATE_KEY = `-----BEGIN PRIVATE KEY-----\n${SECRET}\n-----END PRIVATE KEY-----\n`;
const VALUES = [WORD, SECRET, TOKEN].flatMap((text) => [
  text,
  `Bearer ${text}`,
  `${text} # production`,
  `"${text}"`,
  `${text}\r\n${text}`,
]);

const SECRET_OPTIONS = [
  ...new Set(
    OPTIONS.filter(({ flag, placeholder }) => placeholder && /token|secret|password|tls-key/.test(flag)),
  ),
];

/** Command lines that fail even with valid credentials: no node responds, or --tls-only contradicts the URL. */
async function failingLines(flag: string): Promise<readonly (readonly string[])[]> {
  const client = ["--url", await deadUrl(), "--timeout", "0.01s"];
  return [
    ["get", "a", ...client],
    ["doctor", ...client],
    [...SERVE, "--tls-only", "--advertise", "http://127.0.0.1:1"],
  ].filter(([name]) =>
    Object.values(COMMANDS.find((command) => command.name === name)?.options ?? {}).some(
      (option) => option.flag === flag,
    ),
  );
}

async function expectHidden(
  argv: readonly string[],
  environment: Record<string, string> = {},
): Promise<void> {
  const { exitCode, out, error } = await raftally(argv, environment);
  expect(exitCode, argv.join(" ")).not.toBe(0);
  expect(out + error, argv.join(" ")).not.toContain(WORD);
}

describe("an error of the command line", () => {
  it.each(SECRET_OPTIONS)("hides the secret from --$flag and its variable", async (option) => {
    const { flag, env = "", placeholder } = option;
    const lines = await failingLines(flag);
    expect(lines).not.toEqual([]);
    for (const text of [...VALUES, PRIVATE_KEY]) {
      writeFileSync(FILE, text);
      const value = placeholder === "FILE" ? FILE : text;
      for (const line of lines) {
        await expectHidden(line, { [env]: value });
        await expectHidden([...line, `--${flag}=${value}`]);
        // The error for a typo suggests the whole line.
        await expectHidden([...line, `--${flag}=${value}`, "--dataa", FILE]);
        await expectHidden([...line, `--${flag}x`, value.replace(/^-+/, "")]);
      }
    }
  });

  it.each([
    ["--secret-file", { RAFTALLY_SECRET_FILE: FILE }],
    ["--next-secret-file", { RAFTALLY_SECRET: `"${SECRET}"`, RAFTALLY_NEXT_SECRET_FILE: FILE }],
    ["--tls-key", { RAFTALLY_TLS_CERT: CERTIFICATE, RAFTALLY_TLS_KEY: FILE }],
    ["--tls-key in place of its file", { RAFTALLY_TLS_CERT: CERTIFICATE, RAFTALLY_TLS_KEY: PRIVATE_KEY }],
  ])("and the log of a node that fails to start hide the content of %s", async (_, env) => {
    writeFileSync(FILE, PRIVATE_KEY);
    const { exitCode, out, error } = await run([...SERVE, "--log-level", "debug"], { env });
    expect(exitCode).toBe(2);
    expect(out + error).not.toContain(WORD);
  });

  it.each([
    ["a token after an unquoted Bearer", ["get", "a", "--token", "Bearer", TOKEN]],
    ["a token in place of its name", ["token", "revoke", TOKEN]],
    ["a token in place of a file", ["get", "a", "--secret-file", TOKEN]],
    ["a secret after an unquoted Bearer", ["get", "a", "--secret", "Bearer", SECRET]],
    ["a secret after an equals sign and a space", ["serve", "--secret=", SECRET]],
    ["a secret in place of a file", ["get", "a", "--secret-file", SECRET]],
    ["a secret with a slash in place of a file", [...SERVE, "--secret-file", `${WORD}/${SECRET}`]],
    ["a secret after a mistyped flag and spaces around =", ["get", "--secrte", "=", SECRET]],
    ["a secret after a flag without its value", ["--token", "--secret", SECRET, "get", "a"]],
    ["a secret after a Bearer without its token", ["get", "--token", "Bearer", "--secret", SECRET, "a", "b"]],
    ["a secret that starts with $ in place of a file", ["get", "a", "--secret-file", `$${SECRET}`]],
    ["a secret that starts with ~ in place of a file", ["get", "a", "--secret-file", `~${WORD}/${SECRET}`]],
    ["a variable in place of the command", [`RAFTALLY_SECRET=${SECRET}`, "get", "a"]],
    ["a secret in one argument with its flag", ["serve", `--secret ${SECRET}`]],
    ["a secret after a flag with one dash", ["gett", "a", "-secret", SECRET]],
    ["a secret after a mistyped flag before the command", [`--secrte=${SECRET}`, "get", "a"]],
  ])("hides %s", async (_, argv) => {
    await expectHidden(argv, { RAFTALLY_URL: await deadUrl() });
  });

  it.each([`Bearer ${TOKEN}`, `${TOKEN} # production`])(
    "names the variable and the slip in %s",
    async (text) => {
      const { error } = await raftally(["get", "a"], { RAFTALLY_TOKEN: text });
      expect(error).toMatch(/RAFTALLY_TOKEN .*"Bearer ".*# comment/);
    },
  );

  it.each([
    ["token", `get --token= --secret ${SECRET} views`],
    ["token", "--token= get views"],
    ["token", `gett --token  --secret ${SECRET} views`],
    ["secret", `-secret= ${SECRET} get views`],
    ["secret", `get --secret= --token ${TOKEN} views --jsno`],
  ])("reports the empty --%s first in %s", async (flag, line) => {
    const { exitCode, error } = await raftally(line.split(" "));
    expect(exitCode).toBe(2);
    expect(error.split("\n")[0]).toBeMessage("empty credential", flag);
    expect(error).not.toContain(WORD);
  });

  it.each([
    `serve --secret = ${SECRET}`,
    `--secret = ${SECRET} get a`,
    `import --token t --secret = ${SECRET}`,
  ])("reports the spaces in %s", async (line) => {
    const { exitCode, error } = await raftally(line.split(" "));
    expect(exitCode).toBe(2);
    expect(error.split("\n")[0]).toBeMessage("spaces around a credential");
    expect(error).not.toContain(WORD);
  });

  it("does not mind an empty --token in a request for help, or as a key", async () => {
    expect((await raftally(["get", "--token=", "--help"])).exitCode).toBe(0);
    expect((await raftally(["get", "--timeout", "soon", "--", "--token="])).error).toContain('"soon"');
  });

  it.each(["~/secret", "~ada/secret", "$CREDENTIALS_DIRECTORY/secret", "$(dir)/secret", "$SECRET_FILE"])(
    "shows the unexpanded path %s",
    async (path) => {
      expect((await raftally(["get", "a", "--secret-file", path])).error).toContain(path);
    },
  );

  it.each([
    "raftally_export_production_eu-west-1_2027-01-04T12-00-00Z.csv",
    "raftally_Backup_Production_EU-West-1_2027-01-04T12-00-00Z",
  ])("shows the file %s, even in a suggested line", async (file) => {
    expect((await raftally(["import", file])).error).toContain(file);
    expect((await raftally(["imprt", file])).error).toContain(`raftally import ${file}`);
  });

  it.each(["raftally_", "raftally_operator_", "raftally_member_"])(
    "hides a token that starts with %s, even with stray characters",
    async (prefix) => {
      const token = `${prefix}q7${WORD}-Zk_3vPa9XwLm0bTe5RyUc8NdGh2sJfA4oiQ`;
      const withoutCaseChanges = `${prefix}${WORD}${"0".repeat(37)}`;
      for (const text of [token, `${token}x`, `${token}_old.csv`, `x${token}${token}`, withoutCaseChanges])
        await expectHidden(["imprt", text]);
    },
  );

  it("quotes the invalid value of another option, and does not blame a valid token", async () => {
    const { error } = await raftally(["get", "a", "--token", TOKEN, "--timeout", "soon"]);
    expect(error).toMatch(/--timeout .*"soon"/);
  });

  it("masks only the secret in a suggested line, and keeps a long key and the path of a secret file", async () => {
    const key = `raftally_${"long_name_".repeat(5)}`;
    const { error } = await raftally(["gett", key, "--token", TOKEN, "--secret-file", "s.txt", "--json"]);
    expect(error).toContain(`raftally get ${key} --token '***' --secret-file s.txt --json`);
  });
});
