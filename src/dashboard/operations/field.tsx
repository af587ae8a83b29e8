import type { ComponentProps, VNode } from "preact";

type FieldProps = Pick<
  ComponentProps<"input">,
  "required" | "maxLength" | "min" | "placeholder" | "defaultValue"
> & {
  readonly label: string;
  readonly name: string;
  readonly hint?: string;
  readonly type?: "number";
  /** The ID of a `datalist` with suggestions. */
  readonly list?: string;
};

export function Field({ label, name, hint, type, list, ...rest }: FieldProps): VNode {
  const id = `field-${name}`;
  const text = list === undefined ? ({ type: "text" } as const) : ({ type: "text", list } as const);
  const kind = type === undefined ? text : { type };
  return (
    <div class="ops-field">
      <label for={id}>{label}</label>
      <input
        class="field"
        id={id}
        name={name}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        aria-describedby={hint && `${id}-hint`}
        {...kind}
        {...rest}
      />
      {hint && (
        <p class="faint small" id={`${id}-hint`}>
          {hint}
        </p>
      )}
    </div>
  );
}

export function readField(fields: FormData, name: string): string {
  return String(fields.get(name) ?? "").trim();
}
