/** The state of an event's ID after a request, and its encoding: `[isHeld, isDuplicate, by?, at?]`. */

import * as wire from "../../storage/encoding/wire.ts";

export interface EventResult {
  /** False if the ID is recorded. */
  readonly isHeld: boolean;
  /** Whether the ID had this state before the request. */
  readonly isDuplicate: boolean;
  /** The amount that is held or recorded. Like `at`, it is unknown if `once` has recorded the ID. */
  readonly by: bigint | undefined;
  /** A timestamp that selects the event's period, ms since 1970. */
  readonly at: number | undefined;
}

export function encodeEventResult({ isHeld, isDuplicate, by, at }: EventResult): wire.Wire {
  return wire.wireTuple([isHeld, isDuplicate, by === undefined ? undefined : wire.wireInt64(by), at]);
}

export function decodeEventResult(value: unknown): EventResult {
  const [isHeld, isDuplicate, by, at] = wire.decodeArray(value);
  return {
    isHeld: isHeld === true,
    isDuplicate: isDuplicate === true,
    by: wire.decodeOptional(by, wire.decodeInt64),
    at: wire.decodeOptional(at, wire.decodeCount),
  };
}
