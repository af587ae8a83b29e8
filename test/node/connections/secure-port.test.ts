/** TLS errors after the handshake close the connection, on both ports for clients. */

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { connect as connectSecurely, type SecureVersion, type TLSSocket } from "node:tls";
import { describe, expect, it, onTestFinished } from "vitest";
import { serveApi } from "../../../src/api/index.ts";
import { makeBench } from "../../api/kits/kit.ts";
import { serveMemory } from "../../redis/service.ts";
import { Authority } from "../../support/certificates.ts";
import { until } from "../../support/until.ts";

const AUTHORITY = new Authority();
const tls = { certificate: { ...AUTHORITY.issue(), expiresMs: 0 }, only: false };

const serveHttp = () => serveApi(makeBench().api, { host: "127.0.0.1", port: 0, tls });
const PORTS = [
  ["Raftally's own HTTP server", serveHttp, "GET /v1/counters/a HTTP/1.1\r\nHost: localhost\r\n\r\n"],
  ["Node's HTTP server", serveHttp, "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n"],
  ["the Redis port", () => serveMemory({ tls }), "PING\r\n"],
] as const;

describe.each(PORTS)("TLS on %s", (_, serve, request) => {
  /** Returns a connection that has had one response, and the TCP socket under it. */
  async function open(maxVersion: SecureVersion): Promise<{ tcp: Socket; secure: TLSSocket }> {
    const server = await serve();
    onTestFinished(() => server.close(0));
    const tcp = connect(server.port, "127.0.0.1");
    await once(tcp, "connect");
    const secure = connectSecurely({ socket: tcp, host: "localhost", ca: AUTHORITY.cert, maxVersion });
    onTestFinished(() => void secure.destroy());
    secure.on("error", () => undefined).write(request);
    await once(secure, "data");
    return { tcp, secure };
  }

  it("closes a connection at its fourth renegotiation", async () => {
    const { secure } = await open("TLSv1.2");
    const closed = new Promise<false>((resolve) => secure.once("close", () => resolve(false)));
    const renegotiate = () =>
      new Promise<boolean>((resolve) => secure.renegotiate({}, (error) => resolve(error === null)));
    let count = 0;
    while (count < 30 && (await Promise.race([renegotiate(), closed]))) count += 1;
    expect(count).toBe(3);
    await closed;
  });

  it.each(["TLSv1.2", "TLSv1.3"] as const)(
    "closes a %s connection after a damaged record",
    async (version) => {
      const { tcp, secure } = await open(version);
      // The header of an application data record, and 32 bytes that fail authentication.
      tcp.write(Buffer.concat([Buffer.from("1703030020", "hex"), Buffer.alloc(32)]));
      await until(() => secure.destroyed, "the server has closed the connection");
    },
  );
});
