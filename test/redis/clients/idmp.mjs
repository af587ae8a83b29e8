// See test/redis/clients.long.test.ts. ioredis as it comes: it sends again what has no answer, and with IDMP it counts once.

import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";

const client = new Redis({ port: Number(process.argv[2]) });
client.on("error", () => undefined);
console.log((await client.call("INCREX", "idmp", "BYINT", 0)).join(" "));

for (let id = 1; ; id++) {
  for (let isCounted = false; !isCounted;) {
    try {
      const [value] = await client.call("INCREX", "idmp", "IDMP", "test", id);
      isCounted = true;
      console.log(value === id ? "counted" : `${value} instead of ${id}`);
    } catch (error) {
      console.log("failed", error.message);
      await sleep(20);
    }
  }
}
