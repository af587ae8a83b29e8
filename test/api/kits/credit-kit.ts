/** Requests for the tests of grants and notices. */

import type { ApiOptions } from "../../../src/api/index.ts";
import { hashOfToken } from "../../../src/node/access/index.ts";
import type { Headers } from "./kit.ts";
import type { Fields } from "./limit-kit.ts";
import { UsageBench } from "./usage-kit.ts";

export const ACME = "/v1/policies/tokens/subjects/acme";

export class CreditBench extends UsageBench {
  /** Creates the policy `tokens`, by default with 100 a month. */
  static async start(policy: object = {}, options: Partial<ApiOptions> = {}): Promise<CreditBench> {
    const bench = new CreditBench(options);
    await bench.put("tokens", { max: 100, per: "month", ...policy });
    return bench;
  }

  grant(id: string, amount: number, expires?: string): Promise<Fields> {
    return this.ok("PUT", `${ACME}/grants/${encodeURIComponent(id)}`, { amount, expires });
  }

  async grants(): Promise<Fields[]> {
    return (await this.get(`${ACME}/grants`))["grants"] as Fields[];
  }

  check(cost: number, subject: string = "acme"): Promise<Fields> {
    return this.limit({ policy: "tokens", subject, cost });
  }

  /** Requires tokens, and returns the headers for each one. */
  async tokens(...permissions: object[]): Promise<Headers[]> {
    const store = (name: string, value: object) =>
      this.service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
    for (const [at, may] of permissions.entries())
      await store(`token:t${at}`, { hash: hashOfToken(`t${at}`), may });
    await store("access", { may: {} });
    return permissions.map((_, at) => ({ Authorization: `Bearer t${at}` }));
  }

  statuses(tokens: Headers[], method: string, path: string, body?: object): Promise<number[]> {
    return Promise.all(tokens.map(async (headers) => (await this.send(method, path, body, headers)).status));
  }
}
