/**
 * Reads members and configurations from parsed JSON, in responses of nodes and in their files, and checks every field.
 */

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

/** Undefined if a field is missing or of the wrong type. */
export function readConfiguration(value: unknown): ConfigurationFields | undefined {
  const { voters, outgoing, learners, members } = fieldsOf(value);
  if (!isTexts(voters) || !isTexts(outgoing) || !isTexts(learners) || !Array.isArray(members))
    return undefined;
  const known = members.map(readMember).filter((member) => member !== undefined);
  return known.length === members.length ? { voters, outgoing, learners, members: known } : undefined;
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null ? (value as Readonly<Record<string, unknown>>) : {};
}

function isText(value: unknown): value is string {
  return typeof value === "string";
}

function isTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every(isText);
}
