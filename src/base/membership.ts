/** Members and configurations as they appear in JSON, in the responses of nodes and in their files. */

export interface MemberFields {
  readonly id: string;
  /** The random ID of the member's data directory. */
  readonly incarnation: string;
  /** The host:port at which other nodes reach the member. */
  readonly peer: string;
  /** The URL for clients. */
  readonly api: string;
}

export interface ConfigurationFields {
  readonly voters: readonly string[];
  readonly outgoing: readonly string[];
  readonly learners: readonly string[];
  readonly members: readonly MemberFields[];
}

/** Undefined if a field is missing or of the wrong type. Ids and addresses are not checked further. */
export function readMember(value: unknown): MemberFields | undefined {
  const { id, incarnation, peer, api } = fieldsOf(value);
  return isText(id) && isText(incarnation) && isText(peer) && isText(api)
    ? { id, incarnation, peer, api }
    : undefined;
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null ? (value as Readonly<Record<string, unknown>>) : {};
}

function isText(value: unknown): value is string {
  return typeof value === "string";
}
