/** No error message shows the password of a URL. */

import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { afterAll, describe, expect, it, onTestFinished } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";
import { startRedis } from "../redis/redis-server.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { requires } from "../support/capability.ts";
import { raftally } from "./terminal.ts";

/** A port on which every connection is closed at once. */
async function closingPort(): Promise<number> {
  const server = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  await once(server, "listening");
  afterAll(() => void server.close());
  return (server.address() as AddressInfo).port;
}

const HOST = `127.0.0.1:${await closingPort()}`;
/** A misparsed URL has the user as its host, and the first digits of the password as its port. */
const USER = "127.0.0.1";
const DIGITS = await closingPort();
/** Every password starts and ends with one of these, so a message that shows only a part is noticed too. */
const SECRET = new RegExp(`hunter|${DIGITS}`);
const PASSWORDS = [
  "hunter",
  ...[..."#/?%@:,\"'\\ \u00a0"].flatMap((sign) => [`hunter${sign}hunter`, `${DIGITS}${sign}hunter`]),
];

describe("the command line", () => {
  it.each(
    [
      `import redis://${USER}:PASSWORD@${HOST} --dry-run`,
      `import rediss://:PASSWORD@${HOST}/0 --dry-run --json`,
      `import redis+tls://${USER}:PASSWORD@${HOST}`,
      `import https://${USER}:PASSWORD@${HOST}/counters.csv --json`,
      `import valkey://hunter@${HOST}`,
      `import valkey://${HOST}?password=PASSWORD`,
      `import redis://:PASSWORD@${HOST} redis://:PASSWORD@${HOST}`,
      `import redis://:PASSWORD@${HOST} --dryrun`,
      `imprt redis://:PASSWORD@${HOST}`,
      `get a --timeout 0.05s --url http://${USER}:PASSWORD@${HOST}`,
      `get a --timeout 0.05s --url=http://${HOST},http://${USER}:PASSWORD@${HOST}`,
      `get a --timeout 0.05s --url ${USER}:PASSWORD@${HOST}`,
      `serve --members n1=${HOST}@ftp://${USER}:PASSWORD@${HOST}`,
      `status --tls-ca https://${USER}:PASSWORD@${HOST}/ca.pem`,
    ].map((line) => [line.replaceAll(HOST, "HOST"), line]),
  )("hides the URL's password in the errors of raftally %s", async (_, line = "") => {
    for (const password of PASSWORDS) {
      const ran = await raftally(line.split(" ").map((word) => word.replaceAll("PASSWORD", () => password)));
      expect(ran.exitCode, password).not.toBe(0);
      expect(ran.out + ran.error, password).not.toMatch(SECRET);
    }
  });

  it("hides the password in RAFTALLY_URL, and shows the rest of the URL", async () => {
    const ran = await raftally(["get", "a"], { RAFTALLY_URL: `http://${USER}:${DIGITS}#hunter@${HOST}` });
    expect(ran.error).toContain(`it is "http://***@${HOST}"`);
    expect(ran.error).not.toMatch(SECRET);
  });

  it("does not mask a member list or a key that contains @ as if it were a password, when it repeats them in an error", async () => {
    const members = "n1=127.0.0.1:1@http://127.0.0.1:2,n2=127.0.0.1:3@127.0.0.1:4";
    expect((await raftally(["serve", "--membrs", members])).error).toContain(members);
    expect((await raftally(["gett", "user:ann@example.com"])).error).toContain("user:ann@example.com");
  });

  it("refuses a Redis URL with a raw # in its password and advises %23, and connects once the password is encoded", async (context) => {
    requires(context, "redis-server");
    const directory = temporaryDirectory();
    const redis = await startRedis(directory.path, ["--requirepass", "a#b@c"]);
    onTestFinished(() => {
      redis.stop();
      directory.remove();
    });
    const host = `127.0.0.1:${redis.port}`;
    expect((await raftally(["import", `redis://:a#b@c@${host}`, "--dry-run"])).error).toContain("%23");
    const noCluster = ["--url", `http://${HOST}`];
    for (const url of [`redis://:a%23b@c@${host}`, `redis://${host}?password=a%23b@c`])
      expect(
        await raftally(["import", url, "--dry-run", ...noCluster], { RAFTALLY_TIMEOUT: "2s" }),
      ).toMatchObject({ exitCode: 0 });
  });

  it("hides a Redis password that the server echoes in an error", async (context) => {
    requires(context, "redis-server");
    const directory = temporaryDirectory();
    const withoutAuth = ["AUTH", "HELLO"].flatMap((name) => ["--rename-command", name, ""]);
    const redis = await startRedis(directory.path, withoutAuth);
    onTestFinished(() => {
      redis.stop();
      directory.remove();
    });
    const ran = await raftally(["import", `redis://:hunter%23@127.0.0.1:${redis.port}`, "--dry-run"]);
    expect(ran.error).toContain("unknown command");
    expect(ran.error).not.toMatch(SECRET);
  });
});

it("the client hides the password when it refuses an invalid URL", () => {
  // With a slash or backslash after the digits, the URL is valid: they are its port, and the rest is its path.
  for (const password of PASSWORDS.filter((one) => !/^\d+[/\\]/.test(one)))
    for (const url of [
      `http://u:${password}@${HOST}`,
      `http://u:${password}@`,
      `http://?password=${password}`,
    ]) {
      const make = (): unknown => new RaftallyClient({ urls: [url] });
      expect(make, url).toThrow(RangeError);
      expect(make, url).not.toThrow(SECRET);
    }
});
