/** `client.plans` and `client.subjects`. Their methods throw the same errors as those of `client.policies`. */

import { PAGE_MAX } from "../../base/index.ts";
import {
  OPTIONS,
  PLAN_LIMIT,
  PLAN_SETTINGS,
  SCHEDULED_CHANGE,
  SUBJECT_PATCH,
} from "../encoding/arguments.ts";
import { formatQuery, formatTime } from "../encoding/checks.ts";
import { printExact } from "../encoding/json.ts";
import { boolean } from "../encoding/readers.ts";
import * as wire from "../encoding/wire.ts";
import { eraseSubject, type StepSender } from "../erasure/steps.ts";
import type { EraseOptions, Erasure } from "../erasure/types.ts";
import { Refused } from "../errors.ts";
import { encodeFields } from "../limiter/fields.ts";
import { decoder, pathSegment, type Requests, sendChange } from "../limiter/policies.ts";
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

const decodePlan = decoder(wire.Plan);
const decodePlans = decoder(wire.Plans);
const decodeStored = decoder<Plan & PolicyChange>({ ...wire.Plan, changed: boolean });
const decodeDeleted = decoder({ changed: boolean });
const decodeSubject = decoder(wire.Subject);
const decodeFound = decoder(wire.FoundSubjects);
const decodeRefusals = decoder(wire.SubjectRefusals);
const decodeAssignment = decoder<Assignment & PolicyChange>({ ...wire.Assignment, changed: boolean });

/** A change needs the `policies` permission for each policy of the plan. Reads leave out the policies that the caller may not read. */
export class Plans {
  readonly #requests: Requests;

  constructor(requests: Requests) {
    this.#requests = requests;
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
    const body = printExact({ limits: Object.fromEntries(limits) });
    return sendChange(this.#requests, { method: "PUT", ...planTarget(name), body }, options, decodeStored);
  }

  /** Returns undefined if the plan does not exist. */
  async get(name: string, options: CallOptions = {}): Promise<Plan | undefined> {
    OPTIONS.call.check(options);
    try {
      return await this.#requests.read({ method: "GET", ...planTarget(name) }, options, decodePlan);
    } catch (error) {
      if (error instanceof Refused && error.code === "PLAN_NOT_FOUND") return undefined;
      throw error;
    }
  }

  /** Lists the plans by name. */
  async list(options: CallOptions = {}): Promise<readonly Plan[]> {
    OPTIONS.call.check(options);
    const request = { method: "GET", path: "/v1/plans", headers: {} } as const;
    return (await this.#requests.read(request, options, decodePlans)).plans;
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
    const query = `/v1/subjects?plan=${pathSegment("the name of a plan", name)}&limit=${PAGE_MAX}`;
    for (let path: string | undefined = query; path !== undefined;) {
      const page: FoundSubjects = await this.#requests.read(
        { method: "GET", path, headers: {} },
        options,
        decodeFound,
      );
      yield* page.subjects;
      path = page.next && `${query}&cursor=${page.next}`;
    }
  }

  /** @throws {Refused} PLAN_CONFLICT while any subject has the plan, or is scheduled to. */
  async delete(name: string, options: PolicyChangeOptions = {}): Promise<PolicyChange> {
    OPTIONS.changePolicy.check(options);
    return sendChange(this.#requests, { method: "DELETE", ...planTarget(name) }, options, decodeDeleted);
  }
}

export class Subjects {
  readonly #requests: Requests;
  readonly #steps: () => StepSender;

  constructor(requests: Requests, steps: () => StepSender) {
    this.#requests = requests;
    this.#steps = steps;
  }

  /** Reads a subject's plan, and its limit, usage and grants in each policy that the caller may read. */
  async get(subject: string, options: SubjectOptions = {}): Promise<Subject> {
    OPTIONS.subject.check(options);
    const path = subjectTarget(subject).path + (options.limits === false ? "?limits=false" : "");
    return this.#requests.read(
      { method: "GET", path, headers: {}, shareable: "subject" },
      options,
      decodeSubject,
    );
  }

  /** Finds up to 20 subjects whose names contain the text, in any case. */
  async search(text: string, options: CallOptions = {}): Promise<FoundSubjects> {
    OPTIONS.call.check(options);
    const path = `/v1/subjects${formatQuery({ search: text })}`;
    return this.#requests.read({ method: "GET", path, headers: {} }, options, decodeFound);
  }

  /** Lists the subject's refused calls that the nodes still have in memory. */
  async refusals(subject: string, options: CallOptions = {}): Promise<SubjectRefusals> {
    OPTIONS.call.check(options);
    const path = `${subjectTarget(subject).path}/refusals`;
    return this.#requests.read({ method: "GET", path, headers: {} }, options, decodeRefusals);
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
    const { plan, next, newPeriod, asOf } = patch;
    if (next) SCHEDULED_CHANGE.check(next);
    const body = printExact({
      plan,
      next: next && {
        plan: next.plan,
        from: formatTime(next.from, "from"),
        ...encodeFields("override", next),
        newPeriod: next.newPeriod,
      },
      ...encodeFields("override", patch, true),
      newPeriod,
      asOf: formatTime(asOf, "asOf"),
    });
    const request = { method: "PATCH", ...subjectTarget(subject), body, shareable: "subject" } as const;
    return sendChange(this.#requests, request, options, decodeAssignment);
  }

  /**
   * Removes everything that the policies store about a subject. Needs the `customers` and `write` permissions for all keys.
   * @throws {Refused} SUBJECT_ACTIVE if, without `force`, a plan, live credit or usage that may be unbilled would be lost.
   * @throws {OutcomeUnknown} for any error that may follow a partial erasure. A repeat completes the erasure.
   */
  async erase(subject: string, options: EraseOptions = {}): Promise<Erasure> {
    return eraseSubject(this.#steps(), subjectTarget(subject).path, options);
  }
}

function planTarget(name: string) {
  return { path: `/v1/plans/${pathSegment("the name of a plan", name)}`, headers: {} };
}

function subjectTarget(subject: string) {
  return { path: `/v1/subjects/${pathSegment("the subject", subject)}`, headers: {} };
}
