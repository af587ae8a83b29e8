/** The description of every route, for the tests that cover all routes. */

import { describeRoute, type RouteOperation } from "../../../src/api/reference/operation.ts";
import { ROUTES } from "../../../src/api/routes/all.ts";

export const OPERATIONS: readonly RouteOperation[] = ROUTES.map(describeRoute);
