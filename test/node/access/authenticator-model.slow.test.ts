/** Compares every entry point of the `Authenticator` with a model, for local clients and strangers, paused or not. */

import { expect, it } from "vitest";
import { Prng } from "../../../src/base/index.ts";
import {
  Authenticator,
  type Credentials,
  hashOfToken,
  type Identified,
  operatorToken,
} from "../../../src/node/access/index.ts";
import { local, stranger } from "../../api/kits/credentials.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { cases, ownSeed } from "../../support/cases.ts";

const OPERATOR = operatorToken("a secret of the cluster");
const SETTINGS = {
  access: JSON.stringify({ may: { read: ["public:"] } }),
  paused: "1000",
  "token:shop": JSON.stringify({ hash: hashOfToken("shop"), may: { read: ["stock:"] } }),
  "token:ops": JSON.stringify({ hash: hashOfToken("ops"), may: { operate: [""] } }),
  "token:expired": JSON.stringify({ hash: hashOfToken("expired"), may: { read: [""] }, ends: 1 }),
};
type Setting = keyof typeof SETTINGS;
const CLIENTS = [undefined, "wrong", "expired", "shop", "ops", OPERATOR].flatMap((token) => [
  local(token),
  stranger(token),
]);

function model(stored: ReadonlySet<string>, { token, isStranger }: Credentials): unknown {
  if (token === OPERATOR) return { name: "operator", read: [""], isOperator: true };
  if (stored.has("paused")) return { code: "NO_LEADER", isPaused: true, isAccessUnapplied: true };
  const name = token !== "expired" && stored.has(`token:${token}`) ? token : undefined;
  const isOperator = name === "ops";
  if (!stored.has("access") && !isStranger) return { name, read: [""], isOperator };
  if (token !== undefined && name === undefined) return "unknown";
  const read = [...(stored.has("access") ? ["public:"] : []), ...(name === "shop" ? ["stock:"] : [])];
  return { name, read, isOperator };
}

function summarize(caller: Identified): unknown {
  if (caller === "unknown") return caller;
  if ("kind" in caller)
    return { code: caller.code, isPaused: caller.isPaused, isAccessUnapplied: caller.isAccessUnapplied };
  return { name: caller.token, read: caller.permissions.read?.toSorted(), isOperator: caller.isOperator };
}

it("identify, find and confirm agree with the model after each change of the rules, the tokens or the pause", async () => {
  const prng = new Prng(ownSeed(1));
  const service = new MemoryService();
  const access = new Authenticator(service, [OPERATOR]);
  const entryPoints = [
    (client: Credentials) => access.identify(client, "current"),
    (client: Credentials) => access.identify(client, "latest"),
    (client: Credentials) => access.find(client),
    (client: Credentials) => access.confirm(client),
  ];
  const names = Object.keys(SETTINGS) as Setting[];
  // A Gray code visits every combination of the settings, and a random walk follows.
  const everyState = Array.from({ length: 2 ** names.length - 1 }, (_, at) => (at + 1) & -(at + 1));
  const walk = Array.from({ length: cases(20) }, () => prng.pick(names));
  const stored = new Set<string>();
  for (const name of [...everyState.map((bit) => names[Math.log2(bit)] as Setting), ...walk]) {
    if (!stored.delete(name)) stored.add(name);
    const value = stored.has(name) ? SETTINGS[name] : undefined;
    await service.write({ operation: { kind: "setting", name, value } });
    service.cluster.publish();
    const checks = CLIENTS.flatMap((client) =>
      entryPoints.map(async (identify) => {
        const about = JSON.stringify([[...stored], client, String(identify)]);
        expect(summarize(await identify(client)), about).toEqual(model(stored, client));
      }),
    );
    await Promise.all(checks);
    const advised = CLIENTS.filter((client) => access.findAdvice(client) !== undefined);
    expect(advised).toEqual(stored.has("access") ? [] : [stranger()]);
    expect(access.pause?.time).toBe(stored.has("paused") ? 1_000 : undefined);
  }
});
