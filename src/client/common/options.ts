// Argument validation for the public API. An option table defines the type, default and allowed values of each option of a call.
// Option names are Kafka's in camelCase, with the unit last. The NO_SIDE_EFFECTS annotations let bundlers drop unused options.

import { isDate, isRegExp, isUint8Array } from '../../base/type-checks.ts'
import { VltavaError } from '../../model/errors.ts'

export interface Option<T> {
  /** The default; absent for a required option. */
  readonly fallback?: { readonly value: T }
  /** Describes the allowed values in error messages, such as `an integer from 0 to 60000`. */
  readonly allowed: string
  readonly check: (value: unknown) => boolean
  /** Omits the value from error messages (SEC-36). */
  readonly isSecret?: true
}

// biome-ignore lint/suspicious/noExplicitAny: only any is assignable both from and to every Option<T> here.
export type OptionTable = Readonly<Record<string, Option<any>>>

type OptionValue<O> = O extends Option<infer T> ? T : never

/** The options as passed by the caller: all are optional, and `undefined` selects the default. */
export type OptionsInput<T extends OptionTable> = { readonly [K in keyof T]?: OptionValue<T[K]> | undefined }

export type ResolvedOptions<T extends OptionTable> = { readonly [K in keyof T]: OptionValue<T[K]> }

/** @param range min and max are inclusive */
/* @__NO_SIDE_EFFECTS__ */
export function integerOption(range: {
  readonly min: number
  readonly max: number
  readonly fallback: number
}): Option<number> {
  const { min, max, fallback } = range
  return {
    fallback: { value: fallback },
    allowed: `an integer from ${min} to ${max}`,
    check: (value) => Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max,
  }
}

export function choiceOption<const V extends readonly (string | number | null)[]>(
  values: V,
  fallback: V[number],
): Option<V[number]> {
  return {
    fallback: { value: fallback },
    allowed: `one of ${values.map((value) => JSON.stringify(value)).join(', ')}`,
    check: (value) => values.includes(value as V[number]),
  }
}

export function booleanOption(fallback: boolean): Option<boolean> {
  return {
    fallback: { value: fallback },
    allowed: 'true or false',
    check: (value) => typeof value === 'boolean',
  }
}

/* @__NO_SIDE_EFFECTS__ */
export function customOption<T>(
  option: Pick<Option<T>, 'allowed' | 'check'> & { readonly fallback: T },
): Option<T> {
  return { ...option, fallback: { value: option.fallback } }
}

export function callbackOption<Callback>(): Option<Callback | null> {
  const check = (value: unknown): boolean => value === null || typeof value === 'function'
  return customOption({ fallback: null, allowed: 'a function or null', check })
}

/** An object of options that another call validates. `excluded` names those that the outer call sets itself. */
export function nestedOptions<T extends object>(excluded: readonly string[]): Option<Partial<T>> {
  return customOption<Partial<T>>({
    fallback: {},
    allowed: `an object without ${excluded.join(', ')}`,
    check: (value) =>
      typeof value === 'object' &&
      value !== null &&
      excluded.every((name) => Reflect.get(value, name) === undefined),
  })
}

/** An API method's name for error messages, optionally with its required options. */
type MethodSignature = string | { readonly call: string; readonly required: readonly string[] }

function normalizeSignature(name: MethodSignature): Exclude<MethodSignature, string> {
  return typeof name === 'string' ? { call: name, required: [] } : name
}

/** Checks that the options are an object, since plain JavaScript can pass anything. */
export function requireObject<T extends object>(input: T, name: MethodSignature): T {
  const value: unknown = input
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return input
  const { call, required } = normalizeSignature(name)
  const example = required.length === 0 ? '' : ` with ${required.join(', ')}`
  throw new VltavaError('INVALID_ARGUMENT', `${call}: needs an object${example}, got ${showValue(value)}.`)
}

export const isNonNegativeInteger = (value: unknown): value is number =>
  Number.isSafeInteger(value) && (value as number) >= 0

/** Only checks for a string; the broker validates the name. */
export function requireTopicName(topic: string, call: string): string {
  if (typeof topic === 'string') return topic
  throw new VltavaError('INVALID_ARGUMENT', `${call}: the topic must be text, got ${showValue(topic)}.`)
}

/** @param what the call and argument name for the error message. */
export function requireNonNegativeInteger(value: number, what: string): number {
  if (isNonNegativeInteger(value)) return value
  throw new VltavaError('INVALID_ARGUMENT', `${what} must be a whole number from 0, got ${showValue(value)}.`)
}

/** The names that an argument may have. */
export interface OptionNames {
  readonly known: readonly string[]
  /** What messages call a name. Default: `option`. */
  readonly noun?: string
  /** A sentence that says what to do instead of passing an unknown name, such as the call that takes it. */
  readonly remedyFor?: (name: string, known: readonly string[]) => string | undefined
}

/**
 * Throws INVALID_ARGUMENT unless the name is known, or its value is undefined. A condition is refused even then, because
 * `ifVersion: current?.version` shows that the caller relies on a check.
 */
export function checkOptionName(given: object, name: string, names: OptionNames, call: string): void {
  const { known, noun = 'option', remedyFor } = names
  if (known.includes(name)) return
  if (Reflect.get(given, name) === undefined && name !== 'ifVersion' && name !== 'ifEndOffset') return
  const remedy = remedyFor?.(name, known)
  const rest = remedy === undefined ? `; there are ${known.join(', ')}.` : `. ${remedy}`
  throw new VltavaError('INVALID_ARGUMENT', `${call}: there is no ${noun} ${showValue(name)}${rest}`)
}

/** Whether an object is a literal, also one from another realm, and not an array or an instance of a class. */
export function isPlainObject(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false
  return Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype) === null
}

/**
 * Refuses options in an argument that the call does not have. Anything but a literal passes, because `map` and event emitters add
 * arguments of their own.
 */
export function refuseOptions(extra: unknown, call: string, remedy: string = 'The call takes none.'): void {
  if (isPlainObject(extra))
    for (const name in extra) checkOptionName(extra, name, { known: [], remedyFor: () => remedy }, call)
}

export function resolveOptions<T extends OptionTable>(
  table: T,
  input: OptionsInput<T>,
  name: MethodSignature,
): ResolvedOptions<T> {
  const { call, required } = normalizeSignature(name)
  for (const option of Object.keys(requireObject(input, name)))
    if (!Object.hasOwn(table, option))
      checkOptionName(input, option, { known: [...new Set([...required, ...Object.keys(table)])] }, call)
  const resolved: Record<string, unknown> = {}
  for (const [key, option] of Object.entries(table)) {
    const value: unknown = input[key]
    if (value === undefined && option.fallback !== undefined) {
      resolved[key] = option.fallback.value
    } else if (option.check(value)) {
      resolved[key] = value
    } else {
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `${call}: option "${key}" must be ${option.allowed}${option.isSecret ? '' : `, got ${showValue(value)}`}.`,
      )
    }
  }
  return resolved as ResolvedOptions<T>
}

export function showValue(value: unknown): string {
  let shown: string
  if (isUint8Array(value)) shown = `${value.length} bytes`
  else if (typeof value === 'function') shown = 'a function'
  else if (isDate(value) && Number.isNaN(value.getTime())) shown = 'an invalid Date'
  else if (isRegExp(value)) shown = String(value)
  else if (typeof value === 'bigint' || typeof value === 'symbol' || typeof value === 'number') {
    shown = String(value)
  } else {
    try {
      shown = JSON.stringify(value, showNested) ?? String(value)
    } catch {
      shown = 'a cyclic or very deep value'
    }
  }
  return shown.length > 80 ? `${shown.slice(0, 80)}...` : shown
}

/** A replacer for the values that JSON would show as `{}` or `null`. */
function showNested(this: Readonly<Record<string, unknown>>, key: string, value: unknown): unknown {
  const original = this[key]
  return isRegExp(original) || (isDate(original) && value === null) ? String(original) : value
}

export function stripPeriod(message: string): string {
  return message.endsWith('.') ? message.slice(0, -1) : message
}

/** @param closed what was closed, such as `producer` */
export function closedError(closed: string): VltavaError {
  return new VltavaError('CLOSED', `The ${closed} is closed.`)
}
