// Topic configs and broker settings as people read and type them, such as `7d`, `64MiB` or `no limit`. Brokers store plain integers, and
// write "no limit" as -1 or as the largest integer, depending on the config.
//
// The client converts units before it sends a request, so they also work with brokers that know none, and the Kafka listener stays as
// strict as Kafka.
import { byteSize, duration, formatCount } from '../../base/display.ts'
import {
  DURATION_FORMS,
  plainConfigRate,
  type QuantityUnit,
  readQuantity,
  SIZE_FORMS,
} from '../../base/units.ts'
import { VltavaError } from '../../model/errors.ts'

/** Clients do not have the tables of configs, but Kafka's names contain the unit. A test compares this list with the tables. */
const UNIT_BY_NAME: readonly (readonly [RegExp, QuantityUnit])[] = [
  [/\.ms$/, 'ms'],
  [/\.seconds$/, 's'],
  [/\.minutes$/, 'minutes'],
  [/\.hours$/, 'hours'],
  [/\.bytes(\.|$)|\.buffer\.size$|\.throttled\.rate$/, 'bytes'],
]

/** The unit of a topic config or broker setting; null if it is neither a duration nor a size. */
export function configUnit(name: string): QuantityUnit | null {
  return UNIT_BY_NAME.find(([pattern]) => pattern.test(name))?.[1] ?? null
}

/**
 * Returns the configs with every duration and size as a plain number. The broker checks names and ranges.
 * @throws VltavaError INVALID_CONFIG if a unit does not fit its config
 */
export function withPlainNumbers(configs: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(configs).map(([name, text]) => [name, plainValue(name, text)]))
}

function plainValue(name: string, given: string): string {
  // If the config is a rate, a text such as `1.2 MiB/s` becomes a plain number per second. Any other text stays as it is.
  const text = plainConfigRate(name, given)
  const unit = configUnit(name)
  if (unit === null || /^-?\d+$/.test(text.trim())) return text
  const read = readQuantity(text, unit)
  if ('problem' in read) throw new VltavaError('INVALID_CONFIG', `${name} ${read.problem}.`)
  return String(read.value)
}

export const NO_LIMIT = 'no limit'

const LARGEST = String(Number.MAX_SAFE_INTEGER)
const LARGEST_INT32 = String(2 ** 31 - 1)
const TYPED_NO_LIMIT = /^\s*(no\s+limit|unlimited)\s*$/i
/** Matches how a broker describes the allowed values of an integer config, and captures the minimum and the maximum. */
const RANGE = /a whole number (?:of \w+ )?from (-?\d+) to (\d+)/

type Unit = readonly [typed: string, shown: string, size: number]

const TIME_UNITS: readonly Unit[] = [
  ['ms', 'ms', 1],
  ['s', 's', 1_000],
  ['m', 'min', 60_000],
  ['h', 'h', 3_600_000],
  ['d', 'd', 86_400_000],
]
const SIZE_UNITS: readonly Unit[] = /* @__PURE__ */ ['B', 'KiB', 'MiB', 'GiB', 'TiB'].map((unit, i) => [
  unit,
  unit,
  1024 ** i,
])

const BASE_UNITS: Readonly<Record<QuantityUnit, number>> = {
  bytes: 1,
  ms: 1,
  s: 1_000,
  minutes: 60_000,
  hours: 3_600_000,
}

export function isNoLimit(name: string, value: string): boolean {
  if (value === LARGEST_INT32) return name.startsWith('max.connection')
  return value === LARGEST || (value === '-1' && configUnit(name) !== null)
}

export function isTypedNoLimit(typed: string): boolean {
  return TYPED_NO_LIMIT.test(typed)
}

/** A value for display, such as `7 d`, `64 MiB/s` or `no limit`. A rounded value is followed by the exact one. */
export function configText(name: string, value: string): string {
  if (isNoLimit(name, value)) return NO_LIMIT
  if (value === '-1' && name.endsWith('.port')) return 'off'
  const exact = inLargestExactUnit(name, value)
  if (exact === null) return value
  const perSecond = /\.(rate|per\.second)$/.test(name) ? '/s' : ''
  const text = `${formatCount(exact.amount)} ${exact.shown}${perSecond}`
  const rounded = (configUnit(name) === 'bytes' ? byteSize : duration)(exact.total)
  return exact.amount < 1_000 || rounded.endsWith(` ${exact.shown}`)
    ? text
    : `${rounded}${perSecond} (${text})`
}

/** A value for an edit field, such as `7d`. `configFromInput` and the client turn it back into the same value. */
export function configToInput(name: string, value: string): string {
  if (isNoLimit(name, value)) return NO_LIMIT
  const exact = inLargestExactUnit(name, value)
  return exact === null ? value : `${exact.amount}${exact.typed}`
}

/** Replaces a typed "no limit" with the number that means it for this config. The client converts units. */
export function configFromInput(
  { name, allowed }: { readonly name: string; readonly allowed: string },
  typed: string,
): string {
  if (!isTypedNoLimit(typed)) return typed.trim()
  const [, min = '', max = ''] = RANGE.exec(allowed) ?? []
  const value = [min, max].find((bound) => isNoLimit(name, bound))
  if (value === undefined) throw new Error(`${name} needs a limit: ${withReadableRange(name, allowed)}.`)
  return value
}

/**
 * Refuses a duration or a size that was typed into a form without a unit. Forms show values with units, so somebody who replaces `7d`
 * with `30` means days, and would get milliseconds. Negative numbers are special values, such as -1 for no limit.
 */
export function requireUnit(name: string, typed: string): void {
  const unit = configUnit(name)
  if (unit === null || typed.trim() === '' || !(Number(typed) >= 0)) return
  const forms = unit === 'bytes' ? SIZE_FORMS : DURATION_FORMS
  throw new Error(`${name} needs a unit, and “${typed.trim()}” has none. Write ${forms}.`)
}

/** Like `configFromInput`, for a topic that does not exist yet and so cannot describe its configs. */
export function newTopicConfigFromInput(name: string, typed: string): string {
  if (!isTypedNoLimit(typed)) return typed.trim()
  return name.startsWith('retention.') ? '-1' : LARGEST
}

/** Throws a broker's refusal of a value again, with a readable range. Such a message begins with the name of the config. */
export function throwWithReadableRange(error: unknown): never {
  if (!(error instanceof Error && RANGE.test(error.message))) throw error
  const message = withReadableRange(error.message.split(' ', 1)[0]!, error.message)
  throw new Error(message.replace(`"${LARGEST}"`, `“${NO_LIMIT}”`), { cause: error })
}

/** Rewrites the range in a broker's description of the allowed values. */
export function withReadableRange(name: string, text: string): string {
  return text.replace(RANGE, (whole, min: string, max: string) => {
    const unit = configUnit(name)
    if (unit === null && !isNoLimit(name, max)) return whole
    const kind = unit === null ? 'a whole number' : unit === 'bytes' ? 'a size' : 'a duration'
    const lowest = min === '-1' ? '0' : min
    if (!isNoLimit(name, max)) return `${kind} from ${configText(name, lowest)} to ${configText(name, max)}`
    return `${kind}${lowest === '0' ? '' : ` of at least ${configText(name, lowest)}`} or “${NO_LIMIT}”`
  })
}

function inLargestExactUnit(
  name: string,
  value: string,
): { amount: number; total: number; typed: string; shown: string } | null {
  const unit = configUnit(name)
  if (unit === null || !/^\d+$/.test(value)) return null
  const total = Number(value) * BASE_UNITS[unit]
  if (!Number.isSafeInteger(total)) return null
  const units = unit === 'bytes' ? SIZE_UNITS : TIME_UNITS
  const [typed, shown, size] =
    units.findLast(([, , each]) => total >= each && total % each === 0) ?? units[0]!
  return { amount: total / size, total, typed, shown }
}
