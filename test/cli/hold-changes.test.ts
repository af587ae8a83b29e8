import { describe, expect, it } from "vitest";
import { fakeNode, json } from "../client/fake-node.ts";
import { raftally } from "./terminal.ts";

const HOLD = '"hold":{"by":-1,"expiresAt":"2030-01-01T00:00:00.000Z"}';
const UNCHANGED = `{"key":"k","value":1,"revision":3,"changed":false,${HOLD},"index":7,"term":2}`;

describe("the commands that create, confirm, release and resize holds", () => {
  it.each([
    ["confirm k a --by -4 --per day", "confirm", { once: "a", by: -4, per: "day" }],
    ["release k a --per day --zone UTC", "release", { once: "a", per: "day", zone: "UTC" }],
    ["resize k a -2 --min 0 --hold 5m", "resize", { once: "a", by: -2, min: 0, hold: "5m" }],
  ])(
    "turn `%s` into a request whose body has the hold's ID and the given options",
    async (line, action, body) => {
      const node = await fakeNode(json(200, UNCHANGED));
      expect(await raftally([...line.split(" "), "--url", node.url])).toMatchObject({
        exitCode: 0,
        out: "1",
      });
      expect(node.asked[0]?.path).toBe(`/v1/counters/k/${action}`);
      expect(JSON.parse(node.asked[0]?.body ?? "")).toEqual(body);
    },
  );

  it("print the amount and expiry of the existing hold if incr --hold is repeated with the same ID and another amount", async () => {
    const node = await fakeNode(json(200, UNCHANGED));
    const line = [..."incr k --by -2 --once a --hold 5m --url".split(" "), node.url];
    expect((await raftally(line)).error).toBeMessage("incr: hold repeated", "-1", "2030-01-01T00:00:00.000Z");
    expect(JSON.parse((await raftally([...line, "--json"])).out).hold.by).toBe(-1);
  });
});
