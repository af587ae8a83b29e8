import { route } from "../../route.ts";
import { readCredentials, toProblemError, unknownTokenError } from "../../steps/access.ts";
import { jsonContent } from "../content.ts";
import { uncached } from "../respond.ts";

export const readPermissions = route({
  method: "GET",
  path: "/v1/permissions",
  permission: "nothing",
  shed: "never",
  id: "readPermissions",
  tag: "Access",
  summary: "Read the caller's permissions",
  description:
    "Returns the key prefixes for which the caller has each permission. A token also has the permissions of " +
    "anonymous clients. The `write` permission includes `count`, `count` includes `increment`, and " +
    "`policies` includes `customers`. `token` is absent if the caller is anonymous.",
  help: "the permissions of your token",
  responses: {
    200: {
      description: "The caller's permissions.",
      content: jsonContent("CallerPermissions", {
        shop: { token: "shop", may: { read: ["stock:"], count: ["stock:"] }, operator: false },
      }),
    },
  },
  errors: ["TOKEN_REQUIRED", "READ_TIMEOUT", "NO_LEADER", "OVERLOADED", "SHUTTING_DOWN", "STATE_DIVERGED"],
  curl: { target: "/v1/permissions" },
  async handle({ context, call }, { authenticator }) {
    const client = readCredentials(context, authenticator);
    const caller = await (client.token === undefined
      ? authenticator.identify(client, "latest")
      : authenticator.find(client));
    if (caller === "unknown") throw unknownTokenError();
    if ("kind" in caller) throw toProblemError(caller);
    const { token, permissions, isOperator } = caller;
    return uncached(call, JSON.stringify({ token, may: permissions, operator: isOperator }));
  },
});
