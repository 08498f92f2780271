// Compares values by their contents, through a "fingerprint": a text that describes the whole value. `topic.update()` passes a value to the
// application's function, which may modify it in place. A fingerprint taken before still shows what the value was.
import { isDate, toStringTag } from '../../../base/type-checks.ts'

/**
 * Marks a place that a fingerprint cannot describe fully: a cycle, or an instance of a class. JSON escapes this character, so no data can
 * imitate it.
 */
const INCOMPLETE = '\0'

/** A number from stored JSON, kept as text because a JavaScript number would round it. */
export class JsonNumber {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }

  /** Only stands in for the text while a codec checks the value, which would refuse Infinity. */
  toJSON(): number {
    return Math.max(-Number.MAX_VALUE, Math.min(Number(this.text), Number.MAX_VALUE))
  }
}

/** Whether JSON and MessagePack both store the value as its own properties. */
export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return toStringTag(value) === '[object Object]' && !hasToJson(value)
}

export function hasToJson(value: unknown): value is { toJSON(): unknown } {
  return typeof (value as { toJSON?: unknown } | null | undefined)?.toJSON === 'function'
}

export function ownValue(container: unknown, key: string | number): unknown {
  const isPresent = typeof container === 'object' && container !== null && Object.hasOwn(container, key)
  return isPresent ? (container as Record<string, unknown>)[key] : undefined
}

/** The order of properties does not count, nor does one that is undefined. */
export function fingerprint(value: unknown, ancestors: readonly unknown[] = []): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value !== 'object' || value === null) return String(value)
  if (ancestors.includes(value)) return INCOMPLETE
  if (value instanceof JsonNumber) return `Number(${value.text})`
  if (isDate(value)) return `Date(${value.getTime()})`
  if (ArrayBuffer.isView(value))
    return `Bytes(${new Uint8Array(value.buffer, value.byteOffset, value.byteLength).join()})`
  const lineage = [...ancestors, value]
  if (hasToJson(value)) return `Json(${fingerprint(value.toJSON(), lineage)})`
  if (Symbol.iterator in value) {
    const items = Array.from(value as Iterable<unknown>, (item) => fingerprint(item, lineage))
    return `${Array.isArray(value) ? '' : toStringTag(value)}[${items.join()}]`
  }
  const fields = Object.entries(value)
    .filter(([, field]) => field !== undefined)
    .map(([key, field]) => `${JSON.stringify(key)}:${fingerprint(field, lineage)}`)
  return `${isInstance(value) ? INCOMPLETE : ''}{${fields.sort().join()}}`
}

/** False if a change could escape the fingerprint, as one of a private field would. */
export function isFullyVisible(value: unknown): boolean {
  return !fingerprint(value).includes(INCOMPLETE)
}

export function isSameValue(a: unknown, b: unknown): boolean {
  return a === b || fingerprint(a) === fingerprint(b)
}

/** Whether the object is an instance of a class, and no plain object. This also works for an object of another realm, as under Jest. */
export function isInstance(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype !== null && Object.getPrototypeOf(prototype) !== null
}
