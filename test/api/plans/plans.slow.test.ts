import { EventEmitter, once } from "node:events";
import { expect, it, onTestFinished, vi } from "vitest";
import { UsageBench } from "../kits/usage-kit.ts";

const CALL = { policy: "tokens", subject: "acme" };

it.each([false, true])(
  "concurrent backdated plan changes for a subject with thousands of events are proposed one at a time, without delaying other subjects (has credit: %s)",
  async (hasCredit) => {
    const api = new UsageBench();
    onTestFinished(() => api.service.telemetry.close());
    await api.put("api", { max: 6, window: "1m", subjects: "text" });
    await api.put("tokens", { max: 10, per: "month" });
    await api.ok("PUT", "/v1/plans/pro", {
      limits: { tokens: { max: 500 }, api: { max: 60, enforce: false } },
    });
    // With credit, a change reads the events twice.
    if (hasCredit) await api.put("tokens/subjects/acme/grants/order", { amount: 5 });
    for (let batch = 0; batch < (hasCredit ? 3 : 6); batch++) {
      const events = Array.from({ length: 1_000 }, (_, at) => ({ ...CALL, by: 1, event: `${batch}-${at}` }));
      await api.ok("POST", "/v1/usage", { events });
    }
    vi.useFakeTimers({ toFake: ["setTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    const [write, gate] = [api.service.write.bind(api.service), new EventEmitter()];
    const [submitted, opened, passed] = [[] as string[], once(gate, "open"), once(gate, "last")];
    vi.spyOn(api.service, "write").mockImplementation(async (command, ...rest) => {
      if (command.operation.kind === "assignment") submitted.push(command.operation.subject);
      if (submitted.at(-1) === "last") gate.emit("last");
      await opened;
      return write(command, ...rest);
    });
    const responses = ["acme", "acme", "acme", "new", "last"].map((subject) =>
      api.ok(
        "PATCH",
        `/v1/subjects/${subject}`,
        { plan: "pro", asOf: "2030-01-02T00:00:00Z" },
        { Prefer: "redirect" },
      ),
    );
    await passed;
    expect(submitted).toEqual(["acme", "new", "last"]);
    gate.emit("open");
    await Promise.all(responses);
    expect(submitted).toHaveLength(5);
  },
);
