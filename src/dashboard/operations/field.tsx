import type { ComponentProps, VNode } from "preact";

type FieldProps = Pick<
  ComponentProps<"input">,
  "required" | "maxLength" | "min" | "placeholder" | "defaultValue" | "list"
> & {
  readonly label: string;
  readonly name: string;
  readonly hint?: string;
  readonly type?: "number";
};

export function Field({ label, name, hint, type, ...rest }: FieldProps): VNode {
  const id = `field-${name}`;
  const kind = type === undefined ? ({ type: "text" } as const) : { type };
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
