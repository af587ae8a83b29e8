import type { IncomingHttpHeaders } from "node:http";
import { describe, expect, it } from "vitest";
import { ANONYMOUS_FROM, type AnonymousFrom, Prng } from "../../../src/base/index.ts";
import { isStranger } from "../../../src/node/access/index.ts";
import { cases, ownSeed } from "../../support/cases.ts";

/** An input, and the narrowest value of `--anonymous-from` that admits it. */
type Row<Input> = readonly [Input, AnonymousFrom];

const SOURCES: readonly Row<string | undefined>[] = [
  ["127.0.0.1", "loopback"],
  ["127.255.0.9", "loopback"],
  ["::1", "loopback"],
  ["::ffff:127.0.0.1", "loopback"],
  ["192.0.2.1", "network"],
  ["10.127.0.1", "network"],
  ["128.0.0.1", "network"],
  ["::ffff:192.0.2.127", "network"],
  ["::11", "network"],
  ["2001:db8::1", "network"],
  ["fe80::1%eth0", "network"],
  [undefined, "network"],
];

const HOSTS: readonly Row<string | undefined>[] = [
  [undefined, "loopback"],
  ["localhost", "loopback"],
  ["LocalHost:4000", "loopback"],
  ["127.0.0.1", "loopback"],
  ["127.0.0.2:4000", "loopback"],
  ["[::1]", "loopback"],
  ["[::1]:4000", "loopback"],
  ["raftally", "network"],
  ["my_node-1:4000", "network"],
  ["notlocalhost", "network"],
  ["192.0.2.1:4000", "network"],
  ["0.0.0.0", "network"],
  ["[2001:DB8::1]:4000", "network"],
  ["example.com", "anywhere"],
  ["localhost.example.com", "anywhere"],
  ["app.localhost", "loopback"],
  ["API.my-shop.LocalHost:4000", "loopback"],
  ["host.docker.internal:4000", "network"],
  ["Host.Containers.Internal", "network"],
  ["app.localhost.example.com", "anywhere"],
  ["app.notlocalhost", "anywhere"],
  ["example.com/.localhost", "anywhere"],
  ["host.docker.internal.example.com", "anywhere"],
  ["my.host.docker.internal", "anywhere"],
  ["shop.internal", "anywhere"],
  ["127.0.0.1.example.com:4000", "anywhere"],
  ["raftally.", "anywhere"],
  ["localhost:4000@example.com", "anywhere"],
  ["", "anywhere"],
];

const PROXIES: readonly Row<IncomingHttpHeaders>[] = [
  [{}, "loopback"],
  [{ "x-forwarded-for": "127.0.0.1" }, "loopback"],
  [{ "x-forwarded-for": "::1, ::ffff:127.0.0.1,127.0.0.2" }, "loopback"],
  [{ "x-forwarded-for": "192.0.2.1" }, "anywhere"],
  [{ "x-forwarded-for": "127.0.0.1, 192.0.2.1" }, "anywhere"],
  [{ "x-forwarded-for": "192.0.2.1, 127.0.0.1" }, "anywhere"],
  [{ "x-forwarded-for": ["127.0.0.1", "2001:db8::1"] }, "anywhere"],
  [{ "x-forwarded-for": "127.0.0.1.example.com" }, "anywhere"],
  [{ "x-forwarded-for": "unknown" }, "anywhere"],
  [{ "x-forwarded-for": "" }, "anywhere"],
  [{ "x-real-ip": "127.0.0.1" }, "loopback"],
  [{ "x-real-ip": "192.0.2.1" }, "anywhere"],
  [{ "x-real-ip": "127.0.0.1, 192.0.2.1" }, "anywhere"],
  [{ "x-real-ip": "192.0.2.1", "x-forwarded-for": "127.0.0.1" }, "anywhere"],
  [{ "x-real-ip": "127.0.0.1", "x-forwarded-for": "192.0.2.1" }, "anywhere"],
  [{ forwarded: "for=192.0.2.1" }, "anywhere"],
  [{ forwarded: "for=127.0.0.1" }, "anywhere"],
  [{ forwarded: "" }, "anywhere"],
];

function expectAdmitted(needs: readonly AnonymousFrom[], address?: string, headers?: IncomingHttpHeaders) {
  const narrowest = Math.max(...needs.map((need) => ANONYMOUS_FROM.indexOf(need)));
  const admitting = ANONYMOUS_FROM.filter((from) => !isStranger(from, address, headers));
  expect(admitting, JSON.stringify([address, headers])).toEqual(ANONYMOUS_FROM.slice(narrowest));
}

describe("a client needs no token", () => {
  it.for(SOURCES)("from the address %s, without headers, under %s and wider values", ([address, need]) => {
    expectAdmitted([need], address);
  });

  it.for(HOSTS)("with the Host %j under %s and wider values", ([host, need]) => {
    expectAdmitted([need], "127.0.0.1", { host });
  });

  it.for(PROXIES)("with the headers %j under %s and wider values", ([headers, need]) => {
    expectAdmitted([need], "127.0.0.1", { host: "localhost", ...headers });
  });

  it("only if its address, its Host and every address in X-Forwarded-For are admitted", () => {
    const prng = new Prng(ownSeed(1));
    for (let round = 0; round < cases(5_000); round++) {
      const [[address, bySource], [host, byHost]] = [prng.pick(SOURCES), prng.pick(HOSTS)];
      const hops = Array.from({ length: prng.pick([0, 0, 1, 2, 3]) }, () => prng.pick(SOURCES));
      const list = hops.map(([hop]) => hop ?? "unknown").join(prng.pick([",", ", "]));
      const byHops = hops.every(([, need]) => need === "loopback") ? "loopback" : "anywhere";
      const headers = hops.length === 0 ? { host } : { host, "x-forwarded-for": list };
      expectAdmitted([bySource, byHost, byHops], address, headers);
    }
  });
});
