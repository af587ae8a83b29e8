/** Requests for the tests of events and usage. */

import { type Fields, LimitBench } from "./limit-kit.ts";

export class UsageBench extends LimitBench {
  increment(key: string, body: object): Promise<Fields> {
    return this.ok("POST", `/v1/counters/${key}/increment`, body);
  }

  get(path: string): Promise<Fields> {
    return this.ok("GET", path);
  }

  /** Returns the code of a request that must fail. */
  async refusal(method: string, path: string, body?: object): Promise<unknown> {
    const response = await this.send(method, path, body);
    const fields = (await response.json()) as Fields;
    if (response.ok) throw new Error(`${method} ${path} succeeded: ${JSON.stringify(fields)}`);
    return fields["code"];
  }

  /** Records an event of the policy `tokens`, by default for `acme`. A refund is dated now, unless `at` is given. */
  record(event: string, by: number, others: object = {}): Promise<Fields> {
    const body: Fields = { policy: "tokens", subject: "acme", by, event, ...others };
    if (by < 0) body["at"] ??= new Date(this.service.time);
    return this.ok("POST", "/v1/usage", body);
  }

  /** Like `record`, but in a list, so that an event which is not billed has a result too. */
  async tryRecord(event: string, by: number, others: object = {}): Promise<Fields> {
    const events = [{ policy: "tokens", subject: "acme", by, event, ...others }];
    const { results } = (await this.ok("POST", "/v1/usage", { events })) as { results: [Fields] };
    return results[0];
  }

  reserve(event: string, cost: number, others: object = {}): Promise<Fields> {
    return this.limit({ policy: "tokens", subject: "acme", cost, event, hold: "5m", ...others });
  }

  /** Sets the time, and appends an entry with it, as the leader does for expiries and closing periods. */
  async passTo(timestamp: string): Promise<void> {
    this.goTo(timestamp);
    await this.service.write({ operation: { kind: "add", key: "tick", by: 0n } });
  }

  /** The rows of all pages of `GET /v1/usage` for the policy `tokens`. */
  async usage(parameters: string = ""): Promise<Fields[]> {
    const rows: Fields[] = [];
    for (let cursor = ""; ;) {
      const page = await this.get(`/v1/usage?policy=tokens${parameters}${cursor}`);
      rows.push(...(page["usage"] as Fields[]));
      if (page["next"] === undefined) return rows;
      cursor = `&cursor=${page["next"]}`;
    }
  }
}
