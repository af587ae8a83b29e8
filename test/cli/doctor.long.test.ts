/** The findings of `raftally doctor` for each fault, against fake nodes that report that fault. */

import { readdirSync, readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { deadUrl, type FakeNode, fakeNode, json, routes } from "../client/fake-node.ts";
import { raftally } from "./terminal.ts";

type Extra = Readonly<Record<string, unknown>>;

interface Planned {
  readonly id: string;
  readonly status?: Extra;
  /** The same when it is asked again, half a second later. */
  readonly later?: Extra;
  readonly headers?: Readonly<Record<string, string>>;
  readonly picture?: Extra;
  readonly readyz?: string;
  readonly metrics?: string;
  /** The permissions of anonymous clients. */
  readonly anyone?: Extra;
  /** It does not run. */
  readonly isDown?: true;
  /** It accepts connections, and never responds. */
  readonly isStuck?: true;
}

/** A cluster that is well but for what is planned. n1 leads. */
async function cluster(plan: readonly Planned[], configuration: Extra = {}): Promise<readonly string[]> {
  const nodes: (FakeNode | undefined)[] = [];
  const urls: string[] = [];
  const memberOf = ({ id }: Planned, at: number): Extra => ({
    id,
    incarnation: id.padEnd(32, "0"),
    peer: `127.0.0.1:${4100 + at}`,
    api: urls[at],
  });
  const voters = plan.map(({ id }) => id);
  const statusOf = (own: Planned, at: number, extra: Extra = {}): string =>
    JSON.stringify({
      ...{ id: own.id, incarnation: own.id.padEnd(32, "0"), clusterId: "c", state: "running" },
      ...{ version: "1.0.0", role: at === 0 ? "leader" : "follower", term: 4, commit: 50, applied: 50 },
      ...{ digest: 77, apiUrl: urls[at], idempotencyWindowMs: 600_000, leader: { id: "n1", url: urls[0] } },
      configuration: { voters, outgoing: [], learners: [], members: plan.map(memberOf), ...configuration },
      peers: plan
        .filter((other) => other !== own)
        .map(({ id, isDown }) => ({ id, reachable: isDown !== true })),
      ...own.status,
      ...extra,
    });
  for (const [at, own] of plan.entries()) {
    let firstMs = Number.POSITIVE_INFINITY;
    const isLater = (): boolean => {
      firstMs = Math.min(firstMs, performance.now());
      return performance.now() - firstMs > 300;
    };
    const node = await fakeNode(
      own.isStuck
        ? () => {}
        : routes({
            "GET /v1/cluster/events": (_asked, response) => {
              const picture = { status: { id: own.id }, ...own.picture };
              const text = `event: picture\ndata: ${JSON.stringify(picture)}\n\n`;
              response.writeHead(200, { "content-type": "text/event-stream" });
              response.write(text + text);
            },
            "GET /v1/cluster": (one, response) =>
              json(200, statusOf(own, at, isLater() ? own.later : {}), own.headers)(one, response),
            "GET /v1/tokens": json(200, JSON.stringify({ tokens: [], anyone: own.anyone ?? {} })),
            "GET /readyz": (_asked, response) => void response.end(own.readyz ?? "[+]all ok\n"),
            "GET /metrics": (_asked, response) =>
              void response.end(own.metrics ?? "raftally_backup_due_timestamp_seconds 9999999999\n"),
          }),
    );
    nodes.push(node);
    urls.push(node.url);
  }
  for (const [at, { isDown }] of plan.entries()) if (isDown === true) await nodes[at]?.close();
  return urls;
}

const WELL: readonly Planned[] = [{ id: "n1" }, { id: "n2" }, { id: "n3" }];

/** The cluster that is well, with this said of one node. */
function with_(id: string, extra: Omit<Planned, "id">): readonly Planned[] {
  return WELL.map((node) => (node.id === id ? { ...node, ...extra } : node));
}

/** The headers of a node whose clock runs, and is this far ahead. */
function clockAhead(ms: number): Readonly<Record<string, string>> {
  return {
    get date() {
      return new Date(Date.now() + ms).toUTCString();
    },
  };
}

interface Report {
  readonly exitCode: number;
  readonly codes: readonly string[];
  readonly text: string;
  readonly sections: readonly string[];
  /** The descriptions of the findings with this code. */
  readonly what: (code: string) => string;
  readonly todo: (code: string) => string;
}

function withoutFigures(text: string): string {
  return text.replaceAll(/\d+/g, "N");
}

async function doctor(urls: readonly string[], ...options: readonly string[]): Promise<Report> {
  const line = ["doctor", "--url", urls.join(","), "--timeout", "5s", ...options];
  const ran = await raftally(line);
  const asJson = await raftally([...line, "--json"]);
  expect(asJson.exitCode).toBe(ran.exitCode);
  const { findings, healthy } = JSON.parse(asJson.out) as {
    healthy: boolean;
    findings: { code: string; section: string; what: string; todo: string }[];
  };
  expect(healthy).toBe(ran.exitCode === 0);
  const text = ran.out.replaceAll(/\s+/g, " ");
  // Whatever is found is said to people too, with what to do. It was measured twice: figures may differ a little.
  const said = withoutFigures(text);
  for (const { what, todo } of findings) {
    expect(said.includes(withoutFigures(what.replaceAll(/\s+/g, " "))), what).toBe(true);
    expect(said.includes(withoutFigures(`do: ${todo}`)), todo).toBe(true);
  }
  const field =
    (name: "what" | "todo") =>
    (code: string): string =>
      findings.flatMap((finding) => (finding.code === code ? finding[name] : [])).join("\n");
  return {
    what: field("what"),
    todo: field("todo"),
    exitCode: ran.exitCode,
    codes: findings.map(({ code }) => code),
    sections: findings.map(({ section }) => section),
    text,
  };
}

/** A fault, the cluster that has it, what is special about its configuration, and the name and values of the message. */
type Row = readonly [string, readonly Planned[], Extra, string, ...string[]];

describe("raftally doctor, against a cluster", { timeout: 180_000 }, () => {
  it("notes that it has not compared the nodes' states if the token may not read their digests", async () => {
    const report = await doctor(
      await cluster(WELL.map((node) => ({ ...node, status: { digest: undefined } }))),
    );
    expect([report.exitCode, report.codes]).toEqual([0, []]);
    expect(report.text).toBeMessage("doctor: digests hidden");
  });

  it("reports no finding for a healthy cluster on loopback", async () => {
    const report = await doctor((await cluster(WELL)).slice(0, 1));
    expect(report).toMatchObject({ exitCode: 0, codes: [] });
    expect(report.text).toBeMessage("doctor: healthy", "n1, n2 and n3", "term 4");
  });

  it("exits with 2 if no node responds", async () => {
    const ran = await raftally(["doctor", "--url", await deadUrl(), "--timeout", "5s"]);
    expect(ran.exitCode).toBe(2);
    expect(ran.error).toBeMessage("doctor: no answer");
  });

  const SENDING_A_SNAPSHOT = [
    { id: "n2", reachable: true, state: "replicate" },
    { id: "n3", reachable: true, state: "snapshot" },
  ];
  const rows: readonly Row[] = [
    ["node-behind", with_("n3", { status: { applied: 20, commit: 20 } }), {}, "no progress", "n3", "30"],
    [
      "node-behind",
      with_("n3", { status: { applied: 20, commit: 20 } }).map((node) =>
        node.id === "n1" ? { ...node, status: { ...node.status, peers: SENDING_A_SNAPSHOT } } : node,
      ),
      {},
      "loading a snapshot",
      "n3",
      "30",
    ],
    [
      "cannot-catch-up",
      with_("n3", {
        status: { applied: 20, commit: 20 },
        readyz: "[-]catchup failed: this node cannot catch up: it needed 2 snapshots in a row\n",
      }),
      {},
      "repeated snapshots",
      "2 snapshots",
    ],
    [
      "cluster-time-ahead",
      WELL.map((node) => ({
        ...node,
        status: { ...node.status, clockAheadMs: node.id === "n1" ? 0 : -28_800_000 },
      })),
      {},
      "two nodes",
      "8 h",
    ],
    ["cluster-time-differs", with_("n2", { status: { clockAheadMs: -28_800_000 } }), {}, "one node", "8 h"],
    ["clock-off", with_("n2", { headers: clockAhead(3_600_000) }), {}, "one node", "n2", "60 minutes"],
    ["digest-differs", with_("n2", { status: { digest: 78 } }), {}, "status", "50", "n1 and n3", "n2"],
    [
      "digest-differs",
      with_("n2", { picture: { digests: [{ index: 1024, digest: 5 }] } }).map((node) =>
        node.id === "n1" ? { ...node, picture: { digests: [{ index: 1024, digest: 6 }] } } : node,
      ),
      {},
      "checkpoint",
      "1024",
    ],
    [
      "digest-differs",
      with_("n3", { status: { alarm: "digest 78, not 77" } }),
      {},
      "alarm",
      "n3",
      "digest 78, not 77",
    ],
    [
      "disk-nearly-full",
      with_("n2", { metrics: "raftally_disk_free_bytes 5e8\nraftally_disk_size_bytes 2e10\n" }),
      {},
      "one node",
      "n2",
      "477 MiB",
      "18.6 GiB",
    ],
    [
      "disk-below-reserve",
      with_("n2", {
        metrics:
          "raftally_disk_free_bytes 8e9\nraftally_disk_size_bytes 2e10\nraftally_disk_reserve_bytes 9e9\nraftally_disk_level 1\n",
      }),
      {},
      "one node",
      "n2",
      "7.5 GiB",
      "18.6 GiB",
    ],
    [
      "certificate-ends",
      with_("n2", {
        metrics: `raftally_certificate_expiry_timestamp_seconds ${Math.floor(Date.now() / 1_000) + 300_000}\n`,
      }),
      {},
      "soon",
      "n2",
      "3 days",
    ],
    [
      "slow-fsync",
      with_("n2", { picture: { fsync: { count: 40, p50: 61, p99: 210, max: 400 } } }),
      {},
      "one node",
      "n2",
      "40",
      "61 ms",
    ],
    [
      "broken-link",
      with_("n1", {
        status: {
          peers: [
            { id: "n2", reachable: false },
            { id: "n3", reachable: true },
          ],
        },
      }),
      {},
      "one link",
      "n1 and n2",
      "127.0.0.1:4101",
    ],
    [
      "version-mix",
      with_("n2", { status: { version: "1.1.0" } }),
      {},
      "two versions",
      "1.0.0 on n1 and n3",
      "1.1.0 on n2",
    ],
    ["upgrade-waits", with_("n1", { status: { upgradeAwaits: ["n3"] } }), {}, "one node", "1.0.0", "n3"],
    [
      "not-ready",
      with_("n3", { readyz: "[-]applied failed: 12,000 entries to go\nreadyz check failed\n" }),
      {},
      "failed check",
      "n3",
      "applied failed: 12,000 entries to go",
    ],
    [
      "memory-near-limit",
      with_("n2", {
        metrics: "process_resident_memory_bytes 503316480\nraftally_memory_limit_bytes 536870912\n",
      }),
      {},
      "used",
      "480 MiB",
      "512 MiB",
    ],
    ["short-window", with_("n1", { status: { idempotencyWindowMs: 90_000 } }), {}, "leader", "90 s"],
    [
      "not-in-cluster",
      with_("n3", { status: { state: "joining", clusterId: "" } }),
      { voters: ["n1", "n2", "n4"] },
      "joining",
      "joining",
    ],
    [
      "not-in-cluster",
      with_("n3", { status: { state: "forming", configuration: {}, peers: [] } }),
      {},
      "starting",
      "starting",
    ],
  ];

  it(`exits with 1 and prints the diagnosis and its remedy for each of ${rows.length} faults, such as a lagging node, a skewed clock or a full disk`, async () => {
    // All at once, for each takes its time to look twice.
    const judged = rows.map(async ([code, plan, configuration, name, ...values]) => {
      const report = await doctor(await cluster(plan, configuration));
      expect(report.exitCode, code).toBe(1);
      expect(report.codes, code).toContain(code);
      expect(`${report.what(code)}\n${report.todo(code)}`).toBeMessage(`${code}: ${name}`, ...values);
    });
    await Promise.all(judged);
  });

  it("names the API tokens that sent the most idempotency keys, summed over all nodes, when it warns of a short idempotency window", async () => {
    const metrics = (counts: Readonly<Record<string, number>>): string =>
      Object.entries(counts)
        .map(([token, keys]) => `raftally_idempotency_keys_recent{token="${token}"} ${keys}\n`)
        .join("");
    const urls = await cluster([
      { id: "n1", status: { idempotencyWindowMs: 90_000 }, metrics: metrics({ "": 500_000, till: 9 }) },
      { id: "n2", metrics: metrics({ shop: 400_000 }) },
      { id: "n3", metrics: metrics({ shop: 300_000 }) },
    ]);
    expect((await doctor(urls)).what("short-window")).toBeMessage(
      "short-window: tokens",
      "shop (700,000)",
      "500,000",
    );
  });

  it.each([
    ["loopback", "http://10.0.0.1:4000", ["open-access"]],
    ["loopback", undefined, []],
    ["network", "http://10.0.0.1:4000", ["open-access"]],
    ["network", undefined, []],
    ["anywhere", undefined, ["open-access"]],
  ])("with --anonymous-from %s and the remote URL %s, reports %j", async (anonymousFrom, apiUrl, codes) => {
    const status = { accessRequired: false, anonymousFrom, ...(apiUrl && { apiUrl }) };
    expect((await doctor(await cluster(with_("n1", { status })))).codes).toEqual(codes);
  });

  it("warns of proxies if a node with a secret trusts loopback, except in a local cluster", async () => {
    const status = { accessRequired: false, anonymousFrom: "loopback", hasSecret: true };
    const report = await doctor(await cluster(with_("n1", { status })));
    expect(report).toMatchObject({ exitCode: 0, codes: ["open-access"] });
    expect(report.what("open-access")).toBeMessage("open-access on loopback", "n1");
    const local = { status: { ...status, clusterId: "local-0123456789abcdef" } };
    expect((await doctor(await cluster(WELL.map((node) => ({ ...node, ...local }))))).codes).toEqual([]);
  });

  it("prints a note, but exits with 0, if a cluster has a non-loopback address and requires no token", async () => {
    const status = { accessRequired: false, apiUrl: "http://10.0.0.1:4000" };
    const report = await doctor(await cluster(with_("n1", { status })));
    expect(report).toMatchObject({ exitCode: 0, codes: ["open-access"] });
    expect(report.what("open-access")).toBeMessage("open-access", "http://10.0.0.1:4000");
    const closed = { ...status, accessRequired: true };
    expect((await doctor(await cluster(with_("n1", { status: closed })))).codes).toEqual([]);
  });

  it.each([
    [
      "may make any write under a key prefix, prints a note (anonymous-count) and exits with 0",
      { count: ["views:"] },
      ["anonymous-count"],
    ],
    ["may only increment under a key prefix, reports nothing", { increment: ["views:"] }, []],
  ])("if anonymous clients %s", async (_, anyone, codes) => {
    const urls = await cluster(WELL.map((node) => ({ ...node, anyone, status: { accessRequired: true } })));
    expect(await doctor(urls, "--token", "operator")).toMatchObject({ exitCode: 0, codes });
  });

  it.each([
    ["notes state-mostly-free if free pages are half of a 16 MiB state.db", 8, 8, ["state-mostly-free"]],
    ["reports nothing if free pages are less than half of state.db", 9, 8, []],
    ["reports nothing if free pages are most of state.db, but under 8 MiB", 1, 7, []],
  ])("%s", async (_, used, free, codes) => {
    const metrics = `raftally_state_used_bytes ${used * 2 ** 20}\nraftally_state_free_bytes ${free * 2 ** 20}\n`;
    const report = await doctor(await cluster(with_("n2", { metrics })));
    expect(report).toMatchObject({ exitCode: 0, codes });
  });

  it.each([
    ["reports nothing if background cleanup is 10 minutes overdue on all nodes", 600.5, []],
    [
      "reports backlog-grows if background cleanup is 16 minutes overdue on all nodes",
      960.5,
      ["backlog-grows"],
    ],
  ])("%s", async (_, seconds, codes) => {
    const name = "raftally_backlog_kind_age_seconds";
    const metrics = `${name}{kind="holds"} 2\n${name}{kind="limiter"} ${seconds}\n`;
    const report = await doctor(await cluster(WELL.map((node) => ({ ...node, metrics }))));
    expect(report.codes).toEqual(codes);
    for (const code of codes)
      expect(report.what(code).match(/holds|limiter|\d+/g)).toEqual(["limiter", "16"]);
  });

  it.each([
    ["reports nothing if no node considers a scheduled backup overdue", [1, 1, 1], []],
    ["reports nothing if only one of three nodes considers a backup overdue", [1, 1, -5], []],
    ["reports backup-overdue if all three nodes consider a backup overdue", [-2, -2, -5], ["backup-overdue"]],
  ])("%s", async (_, hours, codes) => {
    const nodes = WELL.map((node, at) => ({
      ...node,
      metrics: `raftally_backup_due_timestamp_seconds ${Date.now() / 1_000 + (hours[at] ?? 0) * 3_600}\n`,
    }));
    const report = await doctor(await cluster(nodes));
    expect(report).toMatchObject({ codes, exitCode: codes.length });
    for (const code of codes) expect(report.what(code)).toMatch(/ 2(?:\.0)? ?h/);
  });

  const lag = (copy: string, seconds: number): string =>
    `raftally_backup_log_lag_seconds{copy="${copy}"} ${seconds}\n`;
  const current = lag("directory", 1.2);

  it.each([
    ["nothing if one node has a recent report of the log's copy", lag("directory", 900), current, []],
    ["a log that is not copied", lag("directory", 900), lag("directory", 400), ["backup-log-behind"]],
    ["a failing --then-log", "", current + lag("then-log", 400), ["backup-log-behind"]],
    [
      "a copy without a backup",
      "",
      current + lag("then-log", Date.now() / 1_000),
      ["backup-copy-incomplete"],
    ],
    ["a failed self-test", "", `${current}raftally_backup_self_test_failed 1\n`, ["backup-self-test-failed"]],
    ["a slow replay", "", `${current}raftally_backup_self_test_seconds 901\n`, ["backup-replay-slow"]],
  ])("reports %s", async (_, others, last, codes) => {
    const nodes = WELL.map((node, at) => ({ ...node, metrics: at === 2 ? last : others }));
    expect(await doctor(await cluster(nodes))).toMatchObject({ codes, exitCode: codes.length });
  });

  it.each([
    [1, 0],
    [3, 1],
  ])(
    "reports a scheduled backup that is 2 hours overdue and, if a manual backup was taken %d h ago, exits with %d",
    async (hours, exitCode) => {
      const ago = (name: string, age: number) =>
        `raftally_backup_${name}_timestamp_seconds ${Date.now() / 1_000 - age * 3_600}\n`;
      const metrics = ago("due", 2) + ago("one_off", hours);
      const report = await doctor(await cluster(WELL.map((node) => ({ ...node, metrics }))));
      expect(report).toMatchObject({ codes: ["backup-overdue"], exitCode });
    },
  );

  it("does not report a backlog of overdue cleanup work on a node that knows no leader", async () => {
    const metrics = 'raftally_backlog_kind_age_seconds{kind="holds"} 5000\n';
    const report = await doctor(await cluster(with_("n3", { metrics, status: { leader: undefined } })));
    expect(report.codes).not.toContain("backlog-grows");
  });

  it("reports a lagging node as catching up if its applied index advances", async () => {
    const urls = await cluster(with_("n3", { status: { applied: 20 }, later: { applied: 30 } }));
    const ran = await raftally(["doctor", "--url", urls.join(","), "--timeout", "5s"]);
    expect(ran.exitCode).toBe(1);
    expect(ran.out.replaceAll(/\s+/g, " ")).toBeMessage(
      "node-behind: catching up",
      "WARNING (n3)",
      "20 entries",
      "10 entries",
    );
  });

  it("blames the clock of its own machine if that clock differs from those of all nodes by the same amount", async () => {
    const headers = clockAhead(-90_000);
    const report = await doctor(await cluster(WELL.map((node) => ({ ...node, headers }))));
    expect(report.codes).toEqual(["clock-off"]);
    expect(report.what("clock-off")).toBeMessage("clock-off: this machine", /(?:89|90|91) s/);
  });

  it("reports wrong-cluster if one of the given URLs leads to a node of another cluster", async () => {
    const other = await cluster([{ id: "x1", status: { clusterId: "other" } }]);
    const report = await doctor([...(await cluster(WELL)), ...other]);
    expect(report.codes).toContain("wrong-cluster");
    expect(report.what("wrong-cluster")).toBeMessage("wrong-cluster", `${other[0]} (x1)`, '"other"', '"c"');
    expect(report.text).toContain(
      'n1, n2 and n3 of cluster "c" answered, as did x1 of "other", and n1 leads term 4.',
    );
  });

  it("takes the cluster of most nodes as the right one, and reports the first URL as wrong-cluster if its node belongs to another", async () => {
    const other = await cluster([{ id: "x1", status: { clusterId: "other" } }]);
    const report = await doctor([...other, ...(await cluster(WELL))]);
    expect(report.codes).toContain("wrong-cluster");
    expect(report.what("wrong-cluster")).toBeMessage("wrong-cluster", `${other[0]} (x1)`, '"other"', '"c"');
  });

  it("reports a URL in --url at which nothing listens", async () => {
    const nowhere = await deadUrl();
    const report = await doctor([nowhere, ...(await cluster(WELL))]);
    expect(report).toMatchObject({ exitCode: 1, codes: ["silent-url"] });
    expect(report.what("silent-url")).toBeMessage("silent-url", nowhere);
  });

  it("reports a lost quorum and both unreachable nodes if two of three nodes are down, and links to the runbook", async () => {
    const plan = WELL.map((node, at) =>
      at === 0
        ? { ...node, status: { role: "preCandidate", leader: undefined } }
        : { ...node, isDown: true as const },
    );
    const report = await doctor(await cluster(plan));
    expect(report.codes.slice(0, 3)).toEqual(["no-quorum", "unreachable-peer", "unreachable-peer"]);
    expect(report.what("no-quorum")).toBeMessage("no-quorum", "1 of 3", 2);
    expect(report.text).toContain(
      "see: docs/operations/recovery.md#lost-majority (/docs/operations/recovery#lost-majority on any node)",
    );
  });

  it("reports no-leader if a majority responds but no node is the leader", async () => {
    const status = { role: "candidate", leader: undefined };
    const report = await doctor(await cluster(WELL.map((node) => ({ ...node, status }))));
    expect(report.codes).toEqual(["no-leader"]);
  });

  it("reports a node that is down as unreachable-peer, but as unreachable-from-here if another node still reaches it", async () => {
    const down = await doctor(await cluster(with_("n3", { isDown: true })));
    expect(down.codes).toEqual(["unreachable-peer"]);
    expect(down.what("unreachable-peer")).toBeMessage("unreachable-peer", "n3");
    const elsewhere = await cluster(
      with_("n3", { isDown: true }).map((node) =>
        node.id === "n2" ? { ...node, status: { peers: [{ id: "n3", reachable: true }] } } : node,
      ),
    );
    const report = await doctor(elsewhere);
    expect(report.codes).toEqual(["unreachable-from-here"]);
    expect(report.what("unreachable-from-here")).toBeMessage("unreachable-from-here", "n3", "n2");
  });

  it("notes a learner, an even number of voters or a single voter, but exits with 0", async () => {
    const report = await doctor(await cluster(WELL, { voters: ["n1", "n2"], learners: ["n3"] }));
    expect(report).toMatchObject({ exitCode: 0, codes: ["even-voters", "learner"] });
    expect(report.text).toContain("raftally member promote n3");
    const one = await doctor(await cluster([{ id: "n1" }]));
    expect(one).toMatchObject({ exitCode: 0, codes: ["one-voter"] });
  });

  it("warns if a majority of the voters share one non-loopback host", async () => {
    const members = WELL.map(({ id }, at) => ({
      ...{ id, incarnation: id.padEnd(32, "0"), api: "" },
      peer: at < 2 ? "10.0.0.1:4100" : "10.0.0.2:4100",
    }));
    const urls = await cluster(WELL, { members });
    const report = await doctor(urls);
    expect(report.codes).toContain("one-host");
    expect(report.what("one-host")).toBeMessage("one-host", "n1 and n2", "10.0.0.1");
  });

  /** n3 is `roundTripMs` away from the others. With `backMs`, its own pings take that long instead. */
  function distant(electionTimeoutMs: number, roundTripMs: number, backMs = roundTripMs): readonly Planned[] {
    return WELL.map(({ id }) => {
      const peers = WELL.filter((other) => other.id !== id).map((other) => ({
        id: other.id,
        reachable: true,
        roundTripMs: id === "n3" ? backMs : other.id === "n3" ? roundTripMs : 1,
      }));
      return { id, status: { electionTimeoutMs, peers } };
    });
  }

  it.each([
    [101, "--election-timeout 400ms --heartbeat-interval 50ms"],
    [253, "--election-timeout 1000ms --heartbeat-interval 100ms"],
  ])(
    "recommends a longer election timeout than the current 300 ms if the round trip to one voter takes %s ms",
    async (roundTripMs, options) => {
      const report = await doctor(await cluster(distant(300, roundTripMs)));
      expect(report.codes).toEqual(["short-timeout"]);
      expect(report.what("short-timeout")).toBeMessage("short-timeout", "n1 and n3", `${roundTripMs} ms`);
      expect(report.text).toContain(options);
    },
  );

  it.each([
    ["the nodes already use the recommended timeouts", distant(1_000, 253), {}],
    ["only some pings were slow", distant(300, 253, 2), {}],
    ["the distant node has no vote", distant(300, 253), { voters: ["n1", "n2"], learners: ["n3"] }],
  ])(
    "does not recommend longer Raft timeouts for a distant node if %s",
    async (_why, plan, configuration) => {
      expect((await doctor(await cluster(plan, configuration))).codes).not.toContain("short-timeout");
    },
  );

  it("reports a duplicate node, not a network fault, if one node ID appears at two addresses", async () => {
    const peers = [
      { id: "n2", reachable: false, duplicateAt: ["10.0.0.2:4100", "10.0.0.9:4100"] },
      { id: "n3", reachable: true },
    ];
    const report = await doctor(await cluster(with_("n1", { status: { peers } })));
    expect(report.codes).toEqual(["duplicate-node"]);
    expect(report.what("duplicate-node")).toBeMessage(
      "doctor: clone",
      "n2",
      "10.0.0.2:4100",
      "10.0.0.9:4100",
    );
  });

  it("has the same set of finding codes in its source code as the table in docs/operations/diagnose.md", () => {
    const sources = ["client/doctor", "cli/doctor"].flatMap((path) => {
      const folder = new URL(`../../src/${path}/`, import.meta.url);
      return readdirSync(folder).map((name) => readFileSync(new URL(name, folder), "utf8"));
    });
    const said = sources.flatMap((text) => [...text.matchAll(/\bcode: ["`]([a-z-]+)(?=["$])/g)]);
    // One is put together: unfinished-restore, unfinished-recovery.
    const codes = said.flatMap(([, code = ""]) =>
      code.endsWith("-") ? [`${code}restore`, `${code}recovery`] : [code],
    );
    const page = readFileSync(new URL("../../docs/operations/diagnose.md", import.meta.url), "utf8");
    const [table = ""] = /^\| problem \| finding codes \|\n(?:\|.*\n)+/m.exec(page) ?? [];
    const listed = [...table.matchAll(/`([a-z-]+)`/g)].map(([, code = ""]) => code);
    expect(listed.toSorted()).toEqual([...new Set(codes)].toSorted());
  });

  it("refers to different sections of the manual for different faults", async () => {
    const plan = [
      { id: "n1", status: { alarm: "x", version: "2", clusterId: "c" }, readyz: "[-]a failed" },
      { id: "n2", isDown: true as const },
      { id: "n3", metrics: "raftally_disk_free_bytes 1e6\nraftally_disk_size_bytes 1e9\n" },
      { id: "n4", status: { state: "forming" } },
    ];
    const { sections } = await doctor(await cluster(plan));
    expect(new Set(sections).size).toBeGreaterThanOrEqual(4);
  });
});

describe("raftally doctor and status, with a slow node", { timeout: 60_000 }, () => {
  const slow = (part: string): Extra => ({ slowParts: [{ part, delayMs: 250 }] });
  const severities = ({ text }: Report): readonly string[] => text.match(/FAULT|WARNING/g) ?? [];

  it("reports a node with slow log writes as a single fault, without extra findings for its lag, fsync latency and readiness", async () => {
    const urls = await cluster(
      with_("n2", {
        status: { ...slow("log"), sick: true, applied: 40 },
        readyz: "[-]disk failed: x\n[-]health failed: x\n",
        picture: { fsync: { count: 30, p50: 250, p99: 260, max: 260 } },
      }),
    );
    const report = await doctor(urls);
    expect([report.exitCode, report.codes, severities(report)]).toEqual([1, ["sick-node"], ["FAULT"]]);
    expect(report.what("sick-node")).toBeMessage("sick-node", "n2", "250 ms");
  });

  it("reports both faults if a node applies entries slowly and also fails an unrelated readiness check", async () => {
    const plan = with_("n2", { status: { ...slow("apply"), sick: true }, readyz: "[-]serving failed: x\n" });
    expect((await doctor(await cluster(plan))).codes).toEqual(["sick-node", "not-ready"]);
  });

  it.each([
    ["as a warning if it is still ready", "[+]all ok\n", "WARNING"],
    ["as a fault if it fails its readiness check", "[-]health failed: x\n", "FAULT"],
  ])(
    "reports the only node of a cluster, which applies entries slowly, %s",
    async (_state, readyz, severity) => {
      const report = await doctor(await cluster([{ id: "n1", status: slow("apply"), readyz }]));
      expect([report.codes, severities(report)]).toEqual([["slow-node", "one-voter"], [severity]]);
    },
  );

  it("blames a node's stuck HTTP thread, not its advertised URL, if its peers report that thread as slow", async () => {
    const peers = [{ id: "n2", reachable: true, ...slow("frontEnd") }];
    const urls = await cluster([
      { id: "n1", status: { peers } },
      { id: "n2", isStuck: true },
    ]);
    const report = await doctor(urls.slice(0, 1));
    expect(report.codes).toEqual(["sick-node", "even-voters"]);
    expect(report.text).not.toContain("--advertise");
  });

  it("reports a stuck HTTP thread if a node accepts connections without responding, but not for a closed port", async () => {
    const [url = ""] = await cluster([{ id: "n1", isStuck: true }]);
    const lines = async (at: string): Promise<readonly string[]> =>
      (await raftally(["doctor", "--url", at, "--timeout", "500ms"])).error.trim().split("\n").slice(1);
    expect(await lines(url)).toEqual([expect.toBeMessage("doctor: stuck front end", url)]);
    expect(await lines(await deadUrl())).toEqual([]);
  });

  it("raftally status prints a warning that names the node and its delay if the node's writes of its state to disk are slow", async () => {
    const status = { ...slow("flush"), sick: true, peers: [], revision: 1, counters: 1, uptimeMs: 1 };
    const [url = ""] = await cluster([{ id: "n1", status }]);
    expect((await raftally(["status", "--url", url])).error).toBeMessage("status: sick node", "n1", "250 ms");
  });
});
