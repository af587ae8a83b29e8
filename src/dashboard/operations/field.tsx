import type { ComponentProps, VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";

type FieldProps = Pick<
  ComponentProps<"input">,
  "required" | "maxLength" | "min" | "placeholder" | "defaultValue" | "value" | "onInput"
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

interface SelectProps extends Pick<FieldProps, "label" | "name"> {
  readonly initial: string;
  readonly options: readonly (readonly [value: string, text: string])[];
  /** With this function, the field follows later changes of `initial`. */
  readonly onInput?: (event: { readonly currentTarget: { readonly value: string } }) => void;
}

export function Select({ label, name, initial, options, onInput }: SelectProps): VNode {
  const [value, setValue] = useState(initial);
  const id = `field-${name}`;
  useLayoutEffect(() => setValue(initial), [onInput && initial]);
  return (
    <div class="ops-field">
      <label for={id}>{label}</label>
      <select
        class="field"
        {...{ id, name, value }}
        onChange={(event) => {
          setValue(event.currentTarget.value);
          onInput?.(event);
        }}
      >
        {options.map(([option, text]) => (
          <option key={option} value={option}>
            {text}
          </option>
        ))}
      </select>
    </div>
  );
}

export function readField(fields: FormData, name: string): string {
  return String(fields.get(name) ?? "").trim();
}
