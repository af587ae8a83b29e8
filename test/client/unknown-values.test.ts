/** Responses of a newer server, with values that this client does not know. */

import { describe, expect, it } from "vitest";
import { SmallValueCopier } from "../../src/cli/import/redis/small-values.ts";
import { OutcomeUnknown, Refused, Unavailable } from "../../src/client/index.ts";
import { counted, fakeNode, hangUp, json, problem } from "./fake-node.ts";
import { atDeadline, clientOf, failure } from "./kit.ts";
import { memoryCluster } from "./memory-cluster.ts";

const ENUMERATION = /"(algorithm|per|subjects|status|state|source|kind)":"\w+"/g;

it("the client passes enum values that only a newer server knows, such as a new algorithm or status, to the caller unchanged", async () => {
  const cluster = memoryCluster();
  const { client } = cluster;
  await client.policies.put("tokens", { max: 10, per: "day", notifyAt: [50], subjects: "ip" });
  cluster.intercept = async (_, send) => {
    const response = await send();
    return new Response((await response.text()).replace(ENUMERATION, '"$1":"new"'), response);
  };
  const call = { policy: "tokens", subject: "192.0.2.1" };
  expect(await client.policies.list()).toMatchObject([{ algorithm: "new", per: "new", subjects: "new" }]);
  expect(await client.usage.record({ ...call, event: "a", by: 6 })).toMatchObject({ status: "new" });
  expect(await client.limit({ ...call, event: "b" })).toMatchObject({ allowed: true, state: "new" });
  expect(await client.increment("k", { event: "c" })).toMatchObject({ value: 1n, state: "new" });
  expect(await client.grants.put("tokens", call.subject, "g", { amount: 1 })).toMatchObject({ state: "new" });
  expect(await client.subjects.get(call.subject)).toMatchObject({ limits: [{ source: "new" }] });
  expect(await client.notices.page()).toMatchObject({ notices: [{ kind: "new" }] });
});

it("reports an imported Redis string as skipped if the server returns an unrecognized result for it", async () => {
  const node = await fakeNode(json(200, '{"results":["new","created"]}'));
  const smallValues = ["a", "b"].map((key) => ({ key, label: key, value: "text", expiresAt: undefined }));
  const scan = { smallValues, skipped: [] };
  const copier = new SmallValueCopier(scan as never, clientOf(node), false);
  await copier.copy();
  expect(copier.copied).toEqual({ found: 1, written: 1 });
  expect(scan.skipped).toMatchObject([{ name: "a" }]);
});

describe("an unknown error code", () => {
  const refusal = problem("LIMIT_REACHED", { code: "NEW" });
  const overload = problem("OVERLOADED", { code: "NEW" });

  it("with a permanent HTTP status is thrown as Refused with that code, without a retry", async () => {
    const node = await fakeNode(refusal);
    const error = await failure(clientOf(node).increment("k"));
    expect(error).toBeInstanceOf(Refused);
    expect(error).toMatchObject({ code: "NEW" });
    expect(node.asked).toHaveLength(1);
  });

  it("is retried if its HTTP status is temporary", async () => {
    expect(await clientOf(await fakeNode(overload, counted("1"))).increment("k")).toMatchObject({
      value: 1n,
    });
    const error = await failure(clientOf(await fakeNode(atDeadline(overload))).increment("k"));
    expect(error).toBeInstanceOf(Unavailable);
    expect(error).toMatchObject({ code: "NEW" });
  });
});

it.each([
  ["an error with an unrecognized `outcome` value", [problem("LIMIT_REACHED", { outcome: "new" })]],
  ["an error with an unrecognized code and no `outcome` field", [json(403, '{"code":"FORBIDDEN"}')]],
  [
    "a lost response, and then an unrecognized error code",
    [hangUp, problem("LIMIT_REACHED", { code: "NEW" })],
  ],
])("reports that a write may have been applied after %s", async (_, answers) => {
  expect(await failure(clientOf(await fakeNode(...answers)).increment("k"))).toBeInstanceOf(OutcomeUnknown);
});
