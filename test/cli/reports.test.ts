/** holds, history and top --per, against servers that respond as nodes do. */

import { expect, it } from "vitest";
import { fakeNode, inTurn, json } from "../client/fake-node.ts";
import { raftally } from "./terminal.ts";

const AT = "2026-03-01T00:00:00.000Z";

function page(once: string, more: object = {}): string {
  const holds = [{ once, by: -1, expiresAt: AT, expired: once === "b" ? true : undefined }];
  return JSON.stringify({
    key: "k",
    value: 8,
    revision: 3,
    held: -2,
    count: 2,
    holds,
    ...more,
    index: 7,
    term: 2,
  });
}

it("raftally holds follows the cursor to the next page, requests no more than --limit, and prints the holds of both pages", async () => {
  const node = await fakeNode(
    inTurn(json(200, page("a", { next: "x" })), json(200, page("b", { next: "y" }))),
  );
  const ran = await raftally(["holds", "k", "--per", "day", "--limit", "1001", "--url", node.url]);
  expect(ran.out.split("\n")).toEqual([
    "value 8, held -2 in 2 holds",
    "",
    "id  by  expires",
    `a   -1  ${AT}`,
    `b   -1  ${AT} (expired)`,
  ]);
  expect(node.asked[1]?.path).toContain("/v1/counters/k/holds?per=day&limit=1&cursor=x");
});

it("raftally top --per prints totals beyond 64 bits exactly", async () => {
  const keys = `"total":${2n ** 70n},"count":1,"keys":[{"key":"k","total":${2n ** 70n}}]`;
  const node = await fakeNode(
    json(200, `{"prefix":"","from":"${AT}","to":"${AT}",${keys},"index":7,"term":2}`),
  );
  const ran = await raftally([
    "top",
    "--per",
    "month",
    "--anchor",
    "2026-01-31",
    "--last",
    "2",
    "--json",
    "--url",
    node.url,
  ]);
  expect(ran.out).toContain(keys);
  expect(node.asked[0]?.path).toContain("per=month&anchor=2026-01-31&last=2");
});

it.each([
  ["raftally history without --per", "history k --last 7"],
  ["raftally history with both --from and --last", "history k --per day --from 2026 --last 1"],
  ["raftally top --last without --per", "top --last 7"],
  ["raftally top with both --per and --match", "top --per day --last 7 --match a*"],
])("exits with 2 and a usage error for %s", async (_, line) => {
  expect(await raftally(line.split(" "))).toMatchObject({
    exitCode: 2,
    error: expect.toBeMessage(`usage: ${line}`),
  });
});
