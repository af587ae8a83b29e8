/** Encodes and decodes one operation, as it is stored inside a log entry. */

import {
  definitionOf,
  OPERATION_DECODER,
  type Operation,
} from "../../../src/state-machine/entries/operations/all.ts";
import { unpackArray } from "../../../src/state-machine/storage/encoding/wire.ts";
import { WireWriter } from "../../../src/state-machine/storage/encoding/wire-writer.ts";

const writer = new WireWriter();

export function packOperation(operation: Operation): Uint8Array {
  writer.clear();
  definitionOf(operation).write(writer, operation);
  return writer.take();
}

export function unpackOperation(bytes: Uint8Array): Operation {
  return OPERATION_DECODER.decode(unpackArray(bytes));
}
