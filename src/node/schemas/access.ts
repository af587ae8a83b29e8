/** The fields that describe a token. */

import { z } from "zod";
import { whole } from "./fields.ts";

const prefixes = z.array(z.string()).optional();

export const permissions = z
  .object({
    read: prefixes,
    increment: prefixes,
    limit: prefixes,
    count: prefixes,
    write: prefixes,
    customers: prefixes,
    policies: prefixes,
    operate: prefixes,
  })
  .describe("The key prefixes for which each permission is granted");

export const rateLimit = z.object({ requests: whole, seconds: whole });
