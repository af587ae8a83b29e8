/**
 * The subjects of a policy that counts addresses. A front end replaces an address with its network, so that keys and
 * permissions follow from the command alone. The state machine verifies that, because the policy may have been re-created.
 */

import { isWideNetwork, networkOf } from "../../../base/index.ts";
import type { NamedSubject, PolicySettings } from "./types.ts";

type Settings = Pick<PolicySettings, "subjects">;

/** No address has any other escaped character. */
const UNESCAPED: Readonly<Record<string, string>> = { "%3A": ":", "%25": "%" };

function unescapeAddress(subject: string): string {
  return subject.replace(/%../g, (escaped) => UNESCAPED[escaped] ?? "?");
}

function countedSubject({ subjects }: Settings, subject: string): string {
  if (subjects === undefined || !/[%/]/.test(subject)) return subject;
  const address = unescapeAddress(subject);
  const network = networkOf(address, subjects);
  return network === address ? subject : network.replaceAll(":", "%3A");
}

/** Returns the same object if the policy counts the subject as the client wrote it. */
export function withNetwork<Named extends NamedSubject>(settings: Settings, named: Named): Named {
  const subject = countedSubject(settings, named.subject);
  return subject === named.subject ? named : { ...named, subject, address: named.subject };
}

export function isSubjectOutdated(settings: Settings, { subject, address }: NamedSubject): boolean {
  return subject !== countedSubject(settings, address ?? subject);
}

export function isWideSubject({ subjects }: Settings, subject: string): boolean {
  return subjects !== undefined && isWideNetwork(unescapeAddress(subject), subjects);
}
