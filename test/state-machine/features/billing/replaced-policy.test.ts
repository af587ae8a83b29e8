import { expect, it } from "vitest";
import { defined } from "../../../../src/base/index.ts";
import { runQuery } from "../../../../src/state-machine/index.ts";
import { RULES } from "../../../../src/state-machine/storage/rules/rule-rows.ts";
import { add } from "../../generators/commands.ts";
import { putPolicy } from "../../generators/limiter-commands.ts";
import { nodeWith } from "../../kits/limiter-node.ts";

it("a usage report continues if its policy is replaced without adoption between two of its reads", () => {
  const settings = { max: 1n, unit: "day", enforce: false } as const;
  const node = nodeWith(settings);
  const { counter: key = "", resetAt: until = 0, windowMs = 0 } = node.count(5n);
  const policy = defined(node.table.rows(RULES).policy("p"), "test: the policy exists");
  // The entry after the replacement removes the ledger in the background, while the period stays cached.
  for (const operation of [putPolicy("p", undefined), putPolicy("p", settings), add("tick")])
    node.apply(operation);
  const periods = [{ subject: "x", key, from: until - windowMs, until, used: 5n, held: 0n }];
  const answer = runQuery(node.table, { kind: "periodLimits", policy, periods, ends: [0, 0] });
  expect(answer).toMatchObject({ amounts: [{ used: 5n, max: 1n }] });
});
