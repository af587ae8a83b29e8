/** Generates src/client/encoding/endpoints.ts from the routes, so that the client declares no management request by hand. */

import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { z } from "zod";
import type { RouteDeclaration } from "../../src/api/route.ts";
import { ROUTES } from "../../src/api/routes/all.ts";
import { defined, fieldNames } from "../../src/base/index.ts";
import { isDecoded } from "./client-wire.ts";

export const ENDPOINTS_FILE: string = fileURLToPath(
  new URL("../../src/client/encoding/endpoints.ts", import.meta.url),
);

const BIOME = fileURLToPath(new URL("../../node_modules/@biomejs/biome/bin/biome", import.meta.url));

/** The facts about a request that its route does not declare. */
interface Call {
  readonly isStep?: true;
  /** A further property of the `Endpoint`, as source text. */
  readonly has?: string;
  /** The fields of the body that the method encodes itself. */
  readonly encoded?: readonly string[];
  /** The types of the fields whose schemas imply another type or position. These fields come last, in this order. */
  readonly types?: Readonly<Record<string, string>>;
}

const STEP: Call = { isStep: true };
const SHAREABLE = 'shareable: "subject"';

/** The routes that the client calls through the table, by their IDs. */
const CALLS: Readonly<Record<string, Call>> = {
  putPolicy: { encoded: fieldNames("policy"), types: { adopt: "BOOLEAN", force: "BODY_FLAG" } },
  patchPolicy: { encoded: fieldNames("policy"), types: { force: "BODY_FLAG" } },
  readPolicy: {},
  listPolicies: {},
  deletePolicy: {},
  applyPolicyExpiry: STEP,
  putOverride: { encoded: fieldNames("override"), types: { newPeriod: "BODY_FLAG", deletedPer: "STRING" } },
  patchOverride: { encoded: fieldNames("override"), types: { newPeriod: "BODY_FLAG" } },
  deleteOverride: {},
  listOverrides: {},
  listBlocked: { has: "isSlow: true" },
  readSubject: {},
  resetSubject: {},
  readLimitActivity: {},
  putPlan: { encoded: ["limits"] },
  readPlan: {},
  listPlans: {},
  deletePlan: {},
  assignPlan: { has: SHAREABLE, encoded: ["plan", "next", ...fieldNames("override")] },
  readSubjectLimits: { has: SHAREABLE, types: { limits: "OPT_OUT" } },
  findSubjects: {},
  listRefusals: {},
  eraseSubject: STEP,
  putGrant: {},
  listGrants: {},
  voidGrant: {},
  putBudget: { encoded: ["notifyAt"] },
  deleteBudget: {},
  listBudgets: {},
  listPolicyBudgets: {},
  rebillSubject: STEP,
  rebillPolicy: STEP,
  readWriteOff: STEP,
  listNotices: {},
  listChanges: { types: { kind: "STRINGS" } },
  listWebhooks: {},
  addWebhook: { encoded: ["url"], types: { from: "EXPIRY_TIME", concurrency: "NUMBER" } },
  rotateWebhookSecret: {},
  updateWebhook: {},
  retryWebhook: {},
  removeWebhook: {},
  readCluster: {},
  listMembers: {},
  addMember: {},
  promoteMember: {},
  removeMember: {},
  replaceMember: {},
  moveMember: {},
  transferLeadership: {},
  resetClock: {},
  enableDatabases: {},
  listTokens: {},
  createToken: { encoded: ["name", "may"], types: { rateLimit: "RATE_LIMIT" } },
  revokeToken: {},
  setAccess: { encoded: ["anyone"] },
};

const HEADER = `/** Generated from src/api/routes and scripts/docs/client-endpoints.ts by \`npm run docs\`. Do not edit. */

import {
  AMOUNT,
  BODY_FLAG,
  COUNT,
  change,
  type Endpoint,
  EXPIRY_TIME,
  FLAG,
  OPT_OUT,
  QUERY_AMOUNT,
  RATE_LIMIT,
  read,
  STRINGS,
  step,
  TIME,
  write,
} from "./endpoint.ts";
import { BOOLEAN, NUMBER, STRING } from "./shape.ts";
import * as wire from "./wire.ts";
`;

/** The name of a field, and the name of its `FieldType`. */
type Field = readonly [name: string, type: string];

/** The expected content of src/client/encoding/endpoints.ts. */
export function generatedEndpoints(routes: readonly RouteDeclaration[] = ROUTES): string {
  const declarations = Object.entries(CALLS).map(([id, call]) => {
    const route = routes.find((one) => one.id === id);
    return declareEndpoint(defined(route, `endpoints: there is a route ${id}`), call);
  });
  return execFileSync(process.execPath, [BIOME, "format", `--stdin-file-path=${ENDPOINTS_FILE}`], {
    input: [HEADER, ...declarations].join("\n"),
    encoding: "utf8",
  });
}

function declareEndpoint(route: RouteDeclaration, { isStep, has, encoded = [], types = {} }: Call): string {
  const parameters = (route.query?.parameters ?? []).map(({ name, schema }) => [name, schema] as const);
  // `Api` sends the cursor of every endpoint itself.
  const query = listFields(parameters, ["cursor"], types, findQueryType);
  const body = listFields(
    Object.entries(findShape(route.body?.description?.schema)),
    encoded,
    types,
    findBodyType,
  );
  const schema = route.responses[200]?.content?.["application/json"]?.schema;
  const result = typeof schema === "string" && isDecoded(schema) ? `wire.${schema}` : undefined;
  const names = [...query, ...body].map(([name]) => `"${name}"`).join(" | ");
  const type = `Endpoint<${result ?? "object"}${names && `, ${names}`}>`;
  const properties = [has, formatFields("query", query), formatFields("body", body)].filter(Boolean);
  const rest = properties.length === 0 ? "" : `, { ${properties.join(", ")} }`;
  const request = `"${route.method} ${route.path}", ${result ?? "{}"}${rest}`;
  // The annotation lets a bundler drop the rows that a program does not use.
  return `export const ${route.id}: ${type} = /* @__PURE__ */ ${isStep ? "step" : findKind(route)}(${request});\n`;
}

function findKind({ method, headers }: RouteDeclaration): string {
  if (method === "GET") return "read";
  return headers?.parameters?.some(({ name }) => name === "Idempotency-Key") ? "write" : "change";
}

function listFields(
  schemas: readonly (readonly [name: string, schema: z.ZodType])[],
  omitted: readonly string[],
  types: Readonly<Record<string, string>>,
  findType: (schema: z.ZodType) => string | undefined,
): readonly Field[] {
  const implied = schemas
    .filter(([name]) => !omitted.includes(name) && !Object.hasOwn(types, name))
    .map(([name, schema]): Field => [name, defined(findType(schema), `endpoints: ${name} has a known type`)]);
  const given = Object.entries(types).filter(([name]) => schemas.some(([field]) => field === name));
  return [...implied, ...given];
}

function findShape(schema: z.core.$ZodType | undefined): Readonly<Record<string, z.ZodType>> {
  if (schema === undefined) return {};
  if (schema instanceof z.ZodObject) return schema.shape;
  if (schema instanceof z.ZodPipe) return findShape(schema.in);
  throw new Error("the client's table needs a body that is an object");
}

/* Timestamps and 64-bit integers are plain strings or numbers in JSON Schema, so sample values tell the types apart. */

function findQueryType(schema: z.ZodType): string | undefined {
  if (accepts(schema, "false") && !accepts(schema, "x")) return "FLAG";
  const { data } = schema.safeParse("1");
  if (typeof data === "bigint") return "QUERY_AMOUNT";
  return typeof data === "number" ? "COUNT" : findStringType(schema);
}

function findBodyType(schema: z.ZodType): string | undefined {
  if (accepts(schema, true)) return "BOOLEAN";
  const { data } = schema.safeParse(1);
  if (typeof data === "bigint") return accepts(schema, undefined) ? undefined : "AMOUNT";
  return typeof data === "number" ? "NUMBER" : findStringType(schema);
}

function findStringType(schema: z.ZodType): string | undefined {
  const { type, anyOf } = z.toJSONSchema(schema, { io: "input", unrepresentable: "any" });
  if ((type ?? anyOf?.[0]?.type) !== "string") return undefined;
  if (!accepts(schema, "2030-01-01T00:00:00Z") || accepts(schema, "x")) return "STRING";
  return accepts(schema, "60s") ? "EXPIRY_TIME" : "TIME";
}

function accepts(schema: z.ZodType, value: unknown): boolean {
  return schema.safeParse(value).success;
}

function formatFields(part: string, fields: readonly Field[]): string | undefined {
  if (fields.length === 0) return undefined;
  return `${part}: { ${fields.map(([name, type]) => `${name}: ${type}`).join(", ")} }`;
}
