/** The state of an event's ID after a request, and its encoding: `[isHeld, isDuplicate, by?, at?]`. */

import * as wire from "../../storage/encoding/wire.ts";
import type { EventResult } from "../../types.ts";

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
