import { expect, it } from "vitest";
import { Authenticator } from "../../src/node/access/index.ts";
import { Identity } from "../../src/redis/identity.ts";
import { PAUSED_SETTING } from "../../src/state-machine/index.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { setSetting } from "./restricted.ts";

it.for([
  ["192.0.2.1", undefined, true],
  ["127.0.0.1", { may: {} }, true],
  ["127.0.0.1", undefined, false],
  ["192.0.2.1", { may: { read: [""] } }, false],
] as const)(
  "during a pause, a client at %s under the access rules %j must authenticate: %s",
  async ([address, rules, needsAuth]) => {
    const service = new MemoryService();
    await setSetting(service, "access", rules);
    await service.write({ operation: { kind: "setting", name: PAUSED_SETTING, value: "0" } });
    const identity = new Identity(new Authenticator(service, ["operator"]), address);
    await identity.refresh();
    expect(identity.needsAuth).toBe(needsAuth);
    await identity.signIn("operator");
    await identity.refresh();
    expect(identity.needsAuth).toBe(false);
  },
);
