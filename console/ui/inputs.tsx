import type { VNode } from 'preact'
import { useTimeZone } from '../app/preferences.ts'
import { Field } from './dialog.tsx'

interface InputProps<Value> {
  readonly label: string
  readonly value: Value
  readonly onChange: (value: Value) => void
}

/** @param props.choices maps each value to its label */
export function Select<Value extends string>(
  props: InputProps<Value> & { readonly choices: Readonly<Record<Value, string>> },
): VNode {
  return (
    <select
      aria-label={props.label}
      value={props.value}
      onChange={(event) => props.onChange(event.currentTarget.value as Value)}
    >
      {Object.entries<string>(props.choices).map(([value, text]) => (
        <option key={value} value={value}>
          {text}
        </option>
      ))}
    </select>
  )
}

export function SelectField<Value extends string>(props: Parameters<typeof Select<Value>>[0]): VNode {
  return (
    <Field label={props.label}>
      <Select {...props} />
    </Field>
  )
}

export function TextField({
  label,
  value,
  placeholder,
  onChange,
}: InputProps<string> & { readonly placeholder?: string }): VNode {
  return (
    <Field label={label}>
      <input
        value={value}
        placeholder={placeholder}
        autocapitalize="off"
        spellcheck={false}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </Field>
  )
}

/** Required unless `whenEmpty` is set; that placeholder says what an empty field means. */
export function IntegerField(props: InputProps<string> & { readonly whenEmpty?: string }): VNode {
  return (
    <Field label={props.label}>
      <input
        type="number"
        min={0}
        required={props.whenEmpty === undefined}
        placeholder={props.whenEmpty}
        value={props.value}
        onInput={(event) => props.onChange(event.currentTarget.value)}
      />
    </Field>
  )
}

/** The value is a wall-clock time in the selected time zone; see zoned-time.ts. */
export function TimeField({ label, value, onChange }: InputProps<string>): VNode {
  return (
    <Field label={`${label} (${useTimeZone()})`}>
      <input
        type="datetime-local"
        step={1}
        required
        max="9999-01-01T00:00"
        value={value}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </Field>
  )
}
