import type { VNode } from "preact";
import { REASON_CHARACTERS_MAX } from "../../base/index.ts";
import type { ReasonOptions } from "../../client/index.ts";
import { Field, readField } from "../operations/field.tsx";

export function ReasonField(): VNode {
  return (
    <Field
      label="Reason"
      name="reason"
      maxLength={REASON_CHARACTERS_MAX}
      placeholder="optional"
      hint="The history of changes shows it, with your token's name."
    />
  );
}

export function readReason(fields: FormData): ReasonOptions {
  return { reason: readField(fields, "reason") };
}
