/** The launcher's control server, and how commands find it. */

import { once } from "node:events";
import { mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { freePorts } from "../../../chaos/index.ts";
import { requestRestart } from "../../../src/cli/cluster/launcher-requests.ts";
import { ControlServer, type Restart, readLinks, readTarget } from "../../../src/cli/local/control-server.ts";
import {
  readControlFile,
  removeControlFile,
  writeControlFile,
} from "../../../src/cli/shared/control-file.ts";
import { until } from "../../support/until.ts";

describe("the HTTP admin API that kills and restarts a local cluster's nodes", () => {
  const open: ControlServer[] = [];
  afterEach(async () => {
    for (const server of open.splice(0)) await server.close();
  });

  async function opened(): Promise<ControlServer> {
    const apis = ["http://127.0.0.1:4000", "http://127.0.0.1:4001"];
    const server = await ControlServer.open({ apis, port: 0 });
    open.push(server);
    return server;
  }

  interface Answer {
    readonly status: number | undefined;
    readonly type: string | undefined;
    readonly origin: string | undefined;
    readonly text: string;
  }

  /** Unlike fetch, it may send any Host and Origin. */
  function ask(
    url: string,
    headers: Readonly<Record<string, string>>,
    { method = "GET", path = "/v1/local" } = {},
  ): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const asked = request(`${url}${path}`, { method, headers, agent: false }, (answer) => {
        let text = "";
        answer.on("data", (chunk: Buffer) => {
          text += chunk.toString();
        });
        answer.on("end", () => {
          const { "content-type": type, "access-control-allow-origin": origin } = answer.headers;
          resolve({ status: answer.statusCode, type, origin, text });
        });
      });
      asked.once("error", reject).end();
    });
  }

  it("responds with 401 to a missing or wrong token, or a token in the URL", async () => {
    const { url, token } = await opened();
    expect(token).toMatch(/^[0-9a-f]{32}$/);
    for (const authorization of [
      "",
      "Bearer",
      `Bearer ${token}0`,
      `Bearer ${token.replace(/.$/, "!")}`,
      token,
    ]) {
      const { status, type, text } = await ask(url, { Authorization: authorization });
      expect([status, type]).toEqual([401, "application/problem+json"]);
      expect((JSON.parse(text) as { detail: string }).detail).toBeMessage("control token refused");
    }
    // Not in the URL either, where it would be written down.
    expect((await ask(url, {}, { path: `/v1/local?token=${token}` })).status).toBe(401);
    expect(
      (await ask(url, {}, { path: `/v1/local/nodes/n1/kill?token=${token}`, method: "POST" })).status,
    ).toBe(401);
    expect((await ask(url, {}, { path: `/v1/local/events?token=${token}` })).status).toBe(401);
    expect((await ask(url, { Authorization: `Bearer ${token}` })).status).toBe(409);
  });

  it("responds with 403 to a non-loopback Host header, even with a valid token", async () => {
    const { url, token } = await opened();
    const { port } = new URL(url);
    const asking = (host: string): Promise<Answer> =>
      ask(url, { Authorization: `Bearer ${token}`, Host: host });
    for (const host of [
      "evil.example",
      `evil.example:${port}`,
      "127.0.0.1.evil.example",
      "localhost.evil.example",
    ]) {
      expect((await asking(host)).status).toBe(403);
    }
    for (const host of [`127.0.0.1:${port}`, `localhost:${port}`, "[::1]:1"]) {
      expect((await asking(host)).status).toBe(409);
    }
  });

  it("allows CORS requests only from the origins of the cluster's nodes", async () => {
    const { url, token } = await opened();
    const asking = (origin: string, method = "GET"): Promise<Answer> =>
      ask(url, { Authorization: `Bearer ${token}`, Origin: origin }, { method });
    for (const origin of ["http://127.0.0.1:4000", "http://localhost:4001"]) {
      expect(await asking(origin)).toMatchObject({ status: 409, origin });
      // A browser asks this first, without the token.
      expect(await ask(url, { Origin: origin }, { method: "OPTIONS" })).toMatchObject({
        status: 204,
        origin,
      });
    }
    for (const origin of ["http://127.0.0.1:4002", "https://127.0.0.1:4000", "http://evil.example", "null"]) {
      expect(await asking(origin)).toMatchObject({ status: 403, origin: undefined });
      expect((await asking(origin, "OPTIONS")).status).toBe(403);
    }
  });

  it("listens on a higher port if its port is in use", async () => {
    const [port = 0] = await freePorts(1);
    const taken = createServer();
    taken.listen(port, "127.0.0.1");
    await once(taken, "listening");
    const apis = ["http://127.0.0.1:4000"];
    const server = await ControlServer.open({ apis, port });
    open.push(server);
    expect(Number(new URL(server.url).port)).toBeGreaterThan(port);
    taken.close();
  });
});

describe("a request to a local cluster's HTTP admin API", () => {
  it("yields a target and an action for a path such as /v1/local/nodes/n1/kill or /v1/local/leader/kill, and nothing for an invalid path", () => {
    expect(readTarget("/v1/local/nodes/n1/kill")).toEqual({ node: "n1", action: "kill" });
    expect(readTarget("/v1/local/leader/kill")).toEqual({ node: "leader", action: "kill" });
    for (const path of [
      "/v1/local/nodes/n1",
      "/v1/local/nodes/n1/burn",
      "/v1/local/nodes/../kill",
      "/kill",
    ]) {
      expect(readTarget(path)).toBeUndefined();
    }
  });

  it("to partition the network yields the groups of nodes in its JSON body, or an error if the body is malformed", () => {
    expect(readLinks('{"groups":[["n1"],["n2"]]}')).toEqual({ groups: [["n1"], ["n2"]], oneWay: false });
    expect(readLinks('{"groups":[],"oneWay":true}')).toEqual({ groups: [], oneWay: true });
    for (const body of [
      "",
      "7",
      "null",
      "{}",
      '{"groups":"n1"}',
      '{"groups":[[1]]}',
      '{"groups":[],"x":1}',
    ]) {
      expect(readLinks(body)).toBeMessage("links: invalid body", /^[^:]+/, '{"groups":[["n1"],["n2","n3"]]}');
    }
    expect(readLinks(undefined)).toBeMessage("links: body too long");
  });
});

describe("a rolling restart that is requested through a local cluster's HTTP admin API", () => {
  let data = "";
  let server: ControlServer;
  beforeEach(async () => {
    data = mkdtempSync(join(tmpdir(), "raftally-control-"));
    server = await ControlServer.open({ apis: [], port: 0 });
  });
  afterEach(async () => {
    await server.close();
    rmSync(data, { recursive: true });
  });

  function publish(restart: Restart): void {
    server.control({ restart, chaos: undefined });
    writeControlFile(data, server, false);
  }

  it("streams each progress line to the caller, and then returns the error if the restart fails", async () => {
    publish((print) => {
      print("one");
      print("two");
      return Promise.resolve("n2 is down.");
    });
    const lines: string[] = [];
    expect(await requestRestart(data, (line) => lines.push(line))).toBe("n2 is down.");
    expect(lines).toEqual(["one", "two"]);
    removeControlFile(data);
    await expect(requestRestart(data, () => {})).rejects.toThrow(
      expect.toBeMessage("launcher not running", data, data),
    );
  });

  it("quotes the directory in the command that starts a stopped cluster", async () => {
    const spaced = join(data, "my data");
    await expect(requestRestart(spaced, () => {})).rejects.toThrow(
      expect.toBeMessage("launcher not running", spaced, `'${spaced}'`),
    );
  });

  it("requires POST and the token in control.json, which only its owner can read", async () => {
    let asked = 0;
    publish(() => {
      asked++;
      return Promise.resolve(undefined);
    });
    expect(statSync(join(data, "control.json")).mode & 0o777).toBe(0o600);
    const { restart, chaos } = readControlFile(data);
    expect([restart, chaos]).toEqual([{ url: server.url, token: server.token }, undefined]);
    const ask = (authorization: string, method = "POST"): Promise<Response> =>
      fetch(`${restart.url}/rolling-restart`, { method, headers: { Authorization: authorization } });
    expect((await ask("")).status).toBe(401);
    expect((await ask(`Bearer ${restart.token}`, "GET")).status).toBe(405);
    expect(asked).toBe(0);
    expect(await requestRestart(data, () => {})).toBeUndefined();
    expect(asked).toBe(1);
  });

  it("is refused while another is running, and is aborted when the client disconnects", async () => {
    const heard: AbortSignal[] = [];
    publish((_say, signal) => {
      heard.push(signal);
      return new Promise((resolve) => signal.addEventListener("abort", () => resolve("given up")));
    });
    const headers = { Authorization: `Bearer ${server.token}` };
    const first = request(`${server.url}/rolling-restart`, { method: "POST", headers, agent: false });
    first.on("error", () => {});
    first.end();
    await until(() => heard.length === 1, "the first request is heard");
    expect(await requestRestart(data, () => {})).toBeMessage("rolling restart in progress");
    first.destroy();
    await until(() => heard[0]?.aborted === true, "the launcher notices");
  });

  it("fails if control.json, which holds the API's address and token, is damaged or has the token of an earlier run", async () => {
    publish(() => Promise.resolve(undefined));
    writeControlFile(data, { url: server.url, token: "of an earlier launcher" }, false);
    await expect(requestRestart(data, () => {})).rejects.toThrow(
      expect.toBeMessage("launcher not running", data, data),
    );
    writeFileSync(join(data, "control.json"), '{"port":1}');
    await expect(requestRestart(data, () => {})).rejects.toThrow(expect.toBeMessage("control.json damaged"));
  });
});
