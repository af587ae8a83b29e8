/**
 * Who may do what: tokens of clients, and the rights of those who show none. Both live in the replicated state, as settings of the
 * cluster, so that they hold on every node.
 *
 * | file | contents |
 * |---|---|
 * | rights.ts | what a right allows, and which rights a command or question needs |
 * | tokens.ts | tokens, and how they are kept |
 * | authenticator.ts | tells a node who is asking |
 * | refusals.ts | counts refusals for the log |
 */

export {
  Authenticator,
  type Caller,
  type Freshness,
  type Identified,
  type TokenUses,
  validTokenName,
} from "./authenticator.ts";
export {
  EVERYTHING,
  type Need,
  needsOfListed,
  needsOfOperation,
  needsOfQuery,
  PERMISSIONS,
  type Permission,
  type Permissions,
  refusalText,
  unmet,
} from "./permissions.ts";
export type { RefusalCounts } from "./refusals.ts";
export {
  ACCESS_SETTING,
  type AccessList,
  accessOf,
  encodePermissions,
  encodeToken,
  hashOfToken,
  memberToken,
  newToken,
  operatorToken,
  TOKEN_SETTING,
  type Token,
  tokenNameProblem,
} from "./tokens.ts";
