import { expect, it } from "vitest";
import { NodeClient } from "../../src/client/index.ts";
import { memoryCluster } from "./memory-cluster.ts";

it.each(["\n", "\r\n"])("trims %j from a token that was read from a file", async (end) => {
  const { client, connect, fetch, sent } = memoryCluster();
  const { token } = await client.createToken("shop", { count: [""], read: [""] });
  await client.setAccess({});
  await connect({ token: token + end }).increment("a");
  expect(await connect({ token: async () => token + end }).increment("a")).toMatchObject({ value: 2n });
  await new NodeClient("http://localhost", { token: token + end, fetch }).status();
  expect(sent.at(-1)?.headers.get("authorization")).toBe(`Bearer ${token}`);
});

it.each(["\n", "a\nb"])("refuses the token %j", (token) => {
  expect(() => memoryCluster().connect({ token })).toThrow(RangeError);
});

it.each(["Bearer hunter", "hunter # production"])("names the usual slips, but not the token %j", (token) => {
  const connect = (): unknown => memoryCluster().connect({ token });
  expect(connect).toThrow(/"Bearer ".*# comment/);
  expect(connect).not.toThrow(/hunter/);
});
