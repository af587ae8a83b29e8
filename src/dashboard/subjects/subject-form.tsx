import type { VNode } from "preact";
import { RequestForm, type RequestFormProps } from "../operations/request-form.tsx";
import type { Owner } from "../operations/stale-guard.tsx";
import { isStored } from "./stored.ts";

interface SubjectFormProps<State> extends RequestFormProps<State>, Pick<Owner, "showsData"> {
  readonly subject: string;
}

/** The form for any change of a subject. */
export function SubjectForm<State>({ subject, showsData, ...form }: SubjectFormProps<State>): VNode {
  const owner: Owner = {
    kind: "subject",
    showsData,
    isStored: (client, options) => isStored(client, subject, options),
  };
  return <RequestForm owner={owner} {...form} />;
}
