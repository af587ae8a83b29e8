/** Requests as the JSON and date libraries of other languages write them. */

import { beforeEach, expect, it } from "vitest";
import { expectRefusal, INCREMENT, makeBench, message, post } from "../kits/kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

let api: UsageBench;
beforeEach(async () => {
  api = new UsageBench();
  await api.put("tokens", { max: 100, per: "month" });
});

const INTEGERS = ["42", "0", "-7", "9007199254740993", "18446744073709551615", `${2n ** 128n - 1n}`];

it.each([
  ["/v1/limit", '{"policy": "tokens", "subject": ID, "cost": 2}'],
  ["/v1/limit", '{"limits":[{"policy":"tokens","subject":ID}],"event":ID}'],
  [INCREMENT, '{"once":ID}'],
  ["/v1/counters/a/allocate", '{"count":2,"event":ID}'],
  ["/v1/counters/a/release", '{"event":ID}'],
  ["/v1/batch", '{"operations":[{"key":"a","event":ID,"hold":"1m"},{"op":"confirm","key":"a","event":ID}]}'],
])(
  "a retry with the same idempotency key is replayed if it sends an ID as a string that was first a JSON number: %s %s",
  async (path, template) => {
    for (const id of INTEGERS) {
      const headers = { "Idempotency-Key": id };
      await post(api.bench, path, { body: template.replaceAll("ID", id), headers });
      const retry = await post(api.bench, path, { body: template.replaceAll("ID", `"${id}"`), headers });
      expect([retry.status, retry.headers.get("idempotency-replayed")], id).toEqual([200, "true"]);
    }
  },
);

it.each(INTEGERS)(
  "a usage event in /v1/calls with the JSON number %s as its subject and event ID is stored with those exact digits",
  async (id) => {
    for (const [subject, headers] of [
      [id, "{}"],
      [`1${id.replace("-", "")}`, "null"],
    ]) {
      const body = `{"calls":[{"path":"/v1/usage","headers":${headers},"body":{"policy":"tokens","subject":${subject},"event":${id}}}]}`;
      await (await post(api.bench, "/v1/calls", { body })).text();
      expect(await api.record(id, 1, { subject })).toMatchObject({ status: "duplicate" });
    }
  },
);

it.each(["42.0", "4e1", "042", "true", "[42]", "null"])(
  "refuses the JSON value %s as a subject, because it is neither a string nor a plain integer",
  async (subject) => {
    const response = await post(api.bench, "/v1/limit", { body: `{"policy":"tokens","subject":${subject}}` });
    expect(response.status).toBe(400);
  },
);

it("a call inside /v1/calls is counted as if its null fields were absent, but a null field with a misspelt name gets INVALID_BODY", async () => {
  const body = {
    subject: "acme",
    cost: 3,
    policy: null,
    limits: [{ policy: "tokens", at: null, max: null }],
  };
  const calls = [
    { path: "/v1/limit", body },
    { path: INCREMENT, body: null },
  ];
  await (await api.send("POST", "/v1/calls", { calls })).text();
  expect(await api.counters()).toEqual({ hits: 1, "tokens:acme:2030-01": 3 });
  expect(await api.refusal("POST", INCREMENT, { mxa: null })).toBe("INVALID_BODY");
});

it.each(["2030-01-01 00:30:00+01", "2030-01-01 00:30:00 +0100 CET m=+0.000640668"])(
  "accepts the timestamp %s in a body and in a query",
  async (at) => {
    expect(await api.record("e", 5, { at })).toMatchObject({ at: "2029-12-31T23:30:00.000Z" });
    expect(await api.usage(`&${new URLSearchParams({ at })}`)).toMatchObject([{ used: 5 }]);
    await expectRefusal(
      await api.send("GET", `/v1/usage?policy=tokens&at=${encodeURI(at)}`),
      "INVALID_QUERY",
      /%2B$/,
    );
  },
);

it.each([
  ["1893456000", "00.000Z"],
  ["1893456000.25", "00.250Z"],
  ["1893456000250", "00.250Z"],
  ["1893456000250999999", "00.250Z"],
])("refuses the Unix time %s, and suggests the RFC 3339 timestamp", async (time, seconds) => {
  const hint = new RegExp(`"2030-01-01T00:00:${seconds}"$`);
  for (const field of ["at", "anchor", "expires", "hold"]) {
    const body = `{"per":"month","event":"e","${field}":${time}}`;
    await expectRefusal(await post(api.bench, INCREMENT, { body }), "INVALID_BODY", hint);
  }
  for (const query of [
    "usage?policy=tokens&closedFrom",
    "counters/a?per=day&at",
    "counters/a/history?per=day&from",
  ])
    await expectRefusal(await api.send("GET", `/v1/${query}=${time}`), "INVALID_QUERY", hint);
});

it("refuses a timestamp without a UTC offset, and asks for the offset", async () => {
  const at = "2030-01-01 00:30:00.123456";
  await expectRefusal(
    await api.send("POST", INCREMENT, { per: "day", at }),
    "INVALID_BODY",
    message("local time", at),
  );
});

it("accepts Java's timestamps without seconds in lists and queries, and stores an anchor with seconds", async () => {
  const [at, utc] = ["2031-12-31T23:30+01:00", "2031-12-31T22:30:00.000Z"];
  api.goTo(utc);
  const events = [{ policy: "tokens", subject: "a", event: "e", at }];
  expect(await (await api.send("POST", "/v1/usage", { events })).json()).toMatchObject({
    results: [{ status: "counted", at: utc }],
  });
  for (const query of ["usage?policy=tokens&at", "counters/tokens:a?per=month&at"])
    expect((await api.send("GET", `/v1/${query}=${encodeURIComponent(at)}`)).status).toBe(200);
  const policy = await api.send("PUT", "/v1/policies/other", { max: 1, per: "month", anchor: at });
  expect(await policy.json()).toMatchObject({ anchor: utc });
});

it.each(["at", "anchor", "expires", "hold"])(
  "replays a retry that omits the seconds of %s",
  async (field) => {
    const send = (time: string) =>
      post(api.bench, INCREMENT, {
        body: JSON.stringify({ per: "month", event: "e", at: "2031-12-01T00:00:00Z", [field]: time }),
        headers: { "Idempotency-Key": "k" },
      });
    await send("2031-12-31T23:30:00+01:00");
    const retry = await send("2031-12-31T23:30+01:00");
    expect([retry.status, retry.headers.get("idempotency-replayed")]).toEqual([200, "true"]);
  },
);

it("opens a session for a library that sends {} with every POST", async () => {
  expect(await (await post(makeBench(), "/v1/sessions", { body: "{}" })).json()).toHaveProperty("session");
});
