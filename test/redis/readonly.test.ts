/** `valkey-cli --bigkeys` sends READONLY, and exits if the command is unknown. */

import { describe, expect, it } from "vitest";
import { serveRestricted } from "./restricted.ts";

describe.each(["READONLY", "READWRITE"])("%s", (command) => {
  it("returns OK, and the connection still writes and reads linearizably", async () => {
    const { service, connect } = await serveRestricted({ anonymous: { read: [""], count: [""] } });
    const client = connect();
    expect(await client.ask(command)).toBe("+OK\r\n");
    expect([await client.ask("INCR", "a"), await client.ask("GET", "a")]).toEqual([":1\r\n", "$1\r\n1\r\n"]);
    expect(service.reads.at(-1)?.consistency).toBe("linearizable");
  });

  it("gets NOAUTH before authentication", async () => {
    const client = (await serveRestricted()).connect();
    expect(await client.ask(command)).toMatch(/^-NOAUTH/);
  });
});
