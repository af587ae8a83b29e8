/** `client.plans` and `client.subjects`. Their methods throw the same errors as those of `client.policies`. */

import { PAGE_MAX } from "../../base/index.ts";
import type { Api } from "../connection/api.ts";
import {
  OPTIONS,
  PLAN_LIMIT,
  PLAN_SETTINGS,
  SCHEDULED_CHANGE,
  SUBJECT_PATCH,
} from "../encoding/arguments.ts";
import { formatTime } from "../encoding/checks.ts";
import { changeDecoder, decodeDeleted } from "../encoding/decode.ts";
import { checkName } from "../encoding/endpoint.ts";
import * as endpoints from "../encoding/endpoints.ts";
import * as wire from "../encoding/wire.ts";
import { erase } from "../erasure/erase.ts";
import type { EraseOptions, Erasure } from "../erasure/types.ts";
import { Refused } from "../errors.ts";
import { encodeFields } from "../limiter/fields.ts";
import type { PolicyChange, PolicyChangeOptions } from "../limiter/policy-types.ts";
import type { CallOptions } from "../types.ts";
import type {
  Assignment,
  FoundSubjects,
  Plan,
  PlanSettings,
  Subject,
  SubjectOptions,
  SubjectPatch,
  SubjectRefusals,
} from "./types.ts";

const decodeStored = changeDecoder(wire.Plan);
const decodeAssignment = changeDecoder(wire.Assignment);

/** A change needs the `policies` permission for each policy of the plan. Reads leave out the policies that the caller may not read. */
export class Plans {
  readonly #api: Api;

  constructor(api: Api) {
    this.#api = api;
  }

  /**
   * Creates or replaces a plan. The change applies to all its subjects at once.
   * @throws {Refused} POLICY_NOT_FOUND, or PLAN_CONFLICT if a limit does not fit its policy.
   */
  async put(
    name: string,
    settings: PlanSettings,
    options: PolicyChangeOptions = {},
  ): Promise<Plan & PolicyChange> {
    PLAN_SETTINGS.check(settings);
    OPTIONS.changePolicy.check(options);
    const limits = Object.entries(settings.limits ?? {}).map(([policy, limit]) => {
      PLAN_LIMIT.check(limit);
      return [policy, encodeFields("plan", limit)];
    });
    const encoded = { limits: Object.fromEntries(limits) };
    return this.#api.call(endpoints.putPlan, options, { names: [name], encoded, decode: decodeStored });
  }

  /** Returns undefined if the plan does not exist. */
  async get(name: string, options: CallOptions = {}): Promise<Plan | undefined> {
    OPTIONS.call.check(options);
    try {
      return await this.#api.call(endpoints.readPlan, options, { names: [name] });
    } catch (error) {
      if (error instanceof Refused && error.code === "PLAN_NOT_FOUND") return undefined;
      throw error;
    }
  }

  /** Lists the plans by name. */
  async list(options: CallOptions = {}): Promise<readonly Plan[]> {
    OPTIONS.call.check(options);
    return (await this.#api.call(endpoints.listPlans, options)).plans;
  }

  /**
   * Iterates over the subjects that have the plan now. The options apply to the request for each page.
   * @throws {Refused} PLAN_NOT_FOUND.
   */
  async *subjects(
    name: string,
    options: CallOptions = {},
  ): AsyncGenerator<FoundSubjects["subjects"][number], void, void> {
    OPTIONS.call.check(options);
    checkName("plans", name);
    const query = { plan: name, limit: PAGE_MAX };
    for await (const page of this.#api.pages(endpoints.findSubjects, options, { query }))
      yield* page.subjects;
  }

  /** @throws {Refused} PLAN_CONFLICT while any subject has the plan, or is scheduled to. */
  async delete(name: string, options: PolicyChangeOptions = {}): Promise<PolicyChange> {
    OPTIONS.changePolicy.check(options);
    return this.#api.call(endpoints.deletePlan, options, { names: [name], decode: decodeDeleted });
  }
}

export class Subjects {
  readonly #api: Api;

  constructor(api: Api) {
    this.#api = api;
  }

  /** Reads a subject's plan, and its limit, usage and grants in each policy that the caller may read. */
  async get(subject: string, options: SubjectOptions = {}): Promise<Subject> {
    OPTIONS.subject.check(options);
    return this.#api.call(endpoints.readSubjectLimits, options, { names: [subject] });
  }

  /** Finds up to 20 subjects whose names contain the text, in any case. */
  async search(text: string, options: CallOptions = {}): Promise<FoundSubjects> {
    OPTIONS.call.check(options);
    return this.#api.call(endpoints.findSubjects, options, { query: { search: text } });
  }

  /** Lists the subject's refused calls that the nodes still have in memory. */
  async refusals(subject: string, options: CallOptions = {}): Promise<SubjectRefusals> {
    OPTIONS.call.check(options);
    return this.#api.call(endpoints.listRefusals, options, { names: [subject] });
  }

  /**
   * Changes a subject's plan, scheduled change, anchor or zone. The subject keeps its usage and grants. Needs the `customers`
   * permission for the subject in each policy of the old, new and scheduled plans.
   * @throws {Refused} PLAN_NOT_FOUND, or PLAN_CONFLICT for an anchor or a zone without a plan.
   */
  async update(
    subject: string,
    patch: SubjectPatch,
    options: PolicyChangeOptions = {},
  ): Promise<Assignment & PolicyChange> {
    SUBJECT_PATCH.check(patch);
    OPTIONS.changePolicy.check(options);
    const { plan, next } = patch;
    if (next) SCHEDULED_CHANGE.check(next);
    const encoded = {
      plan,
      next: next && {
        plan: next.plan,
        from: formatTime(next.from, "from"),
        ...encodeFields("override", next),
        newPeriod: next.newPeriod,
      },
      ...encodeFields("override", patch, true),
    };
    return this.#api.call(endpoints.assignPlan, options, {
      names: [subject],
      body: patch,
      encoded,
      decode: decodeAssignment,
    });
  }

  /**
   * Removes everything that the policies store about a subject. Needs the `customers` and `write` permissions for all keys.
   * @throws {Refused} SUBJECT_ACTIVE if, without `force`, a plan, live credit or usage that may be unbilled would be lost.
   * @throws {OutcomeUnknown} for any error that may follow a partial erasure. A repeat completes the erasure.
   */
  async erase(subject: string, options: EraseOptions = {}): Promise<Erasure> {
    OPTIONS.erase.check(options);
    return erase(this.#api, subject, options);
  }
}
