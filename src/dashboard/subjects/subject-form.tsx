import type { ComponentProps, VNode } from "preact";
import { useState } from "preact/hooks";
import { useServices } from "../app/services.ts";
import { describeError, REQUEST_TIMEOUT_MS } from "../counters/use-read.ts";
import { RequestForm } from "../operations/request-form.tsx";
import { isStored } from "./stored.ts";

const ERASED =
  "The change was not sent. The subject was erased while this dialog was open, or its last data has expired or was removed.";

interface SubjectFormProps extends ComponentProps<typeof RequestForm> {
  readonly subject: string;
  /** Whether the page shows data of the subject. An erasure just before the dialog opens has not reached the page yet. */
  readonly showsData: boolean;
}

/**
 * The form for any change of a subject. A change after an erasure would store the name again, and the cluster cannot refuse it,
 * because an erased subject is like a new one. So the form first checks that a subject that was stored still is.
 */
export function SubjectForm({ subject, showsData, send, ...form }: SubjectFormProps): VNode {
  const { writer } = useServices();
  const readIsStored = () => isStored(writer.client(), subject, { timeoutMs: REQUEST_TIMEOUT_MS });
  const [wasStored] = useState(async () => showsData || readIsStored().catch(() => true));
  const [isErased, setErased] = useState(false);
  const sendUnlessErased = async (fields: FormData): Promise<void> => {
    if (!fields.has("despiteErasure") && (await wasStored)) {
      const isStillStored = await readIsStored().catch((error: unknown) => {
        throw new Error(`The change was not sent. ${describeError(error)}`);
      });
      setErased(!isStillStored);
      if (!isStillStored) throw new Error(ERASED);
    }
    await send(fields);
  };
  const remedy = isErased && (
    <label class="change-force">
      <input type="checkbox" name="despiteErasure" />
      Apply the change anyway, which stores the subject's name again
    </label>
  );
  return <RequestForm send={sendUnlessErased} remedy={remedy} {...form} />;
}
