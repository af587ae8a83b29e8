import { expect, it, onTestFinished, vi } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { Receiver } from "../support/webhook-receiver.ts";
import { raftally } from "./terminal.ts";

const SECRET = "the secret of a cluster that sends webhooks";
const POLLING = { timeout: 60_000, interval: 100 };

it("a webhook loses no message through a URL update, a retry, a secret rotation, and being removed and re-added", {
  timeout: 300_000,
}, async () => {
  const launch = () => ({ env: { RAFTALLY_SECRET: SECRET } });
  const cluster = await ProcessCluster.start({ size: 1, flags: ["--new-cluster"], launch });
  onTestFinished(() => cluster.stop());
  const token = operatorToken(SECRET);
  const client = cluster.client(0, { token, timeoutMs: 60_000 });
  const run = async (line: string) => {
    const result = await raftally(line.split(" "), {
      RAFTALLY_URL: cluster.urls.join(),
      RAFTALLY_TOKEN: token,
    });
    expect(result.exitCode, result.error).toBe(0);
    return result;
  };
  const untilParked = (parked: number) =>
    vi.waitFor(async () => expect(await client.webhooks.list()).toMatchObject([{ parked }]), POLLING);
  const at = new Date(Date.now() - 3 * 86_400_000);
  await client.policies.put("calls", { max: 10, per: "year", notifyAt: [100] });
  await client.policies.put("tokens", { max: 10, per: "day" });
  await client.usage.record(
    ["a", "b", "c"].map((subject) => ({ policy: "tokens", subject, event: subject, at })),
  );
  await client.policies.put("tokens", { max: 10, per: "day", lateEvents: "1h" });

  const notified: string[] = [];
  let isWriting = true;
  const write = async (): Promise<void> => {
    while (isWriting) {
      const subject = `s${notified.length}`;
      for (let call = 0; call < 10; call++)
        await client.usage.record({ policy: "calls", subject, event: `${subject}-${call}` });
      notified.push(subject);
    }
  };
  const writing = write();
  const [old, receiver] = [await Receiver.start(), await Receiver.start()];
  try {
    old.respond = ({ type }) => (type === "notice" ? 200 : 404);
    old.secret = (await run(`webhook add ${old.url} --from ${at.toISOString()}`)).out;
    await untilParked(3);

    const refused = new Set<unknown>(["b", "c"]);
    receiver.secret = old.secret;
    receiver.respond = ({ data }) => (refused.has(data["subject"]) ? 500 : 200);
    await run(`webhook update default ${receiver.url}`);
    await untilParked(2);

    await run("access require");
    receiver.secret = (await run("webhook rotate default")).out;
    refused.delete("b");
    await run("webhook retry default");
    await untilParked(1);

    const [again = ""] = /webhook add .*/.exec((await run("webhook remove default")).error) ?? [];
    receiver.secret = (await run(again.replace("RECEIVER_URL", receiver.url))).out;
    refused.clear();
  } finally {
    isWriting = false;
    await writing;
  }
  receiver.accepted.push(...old.accepted);
  await vi.waitFor(() => {
    expect(receiver.fields("period.closed", "subject")).toEqual(["a", "b", "c"]);
    expect(receiver.fields("notice", "subject").sort()).toEqual(notified.sort());
  }, POLLING);
});
