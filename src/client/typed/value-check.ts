// Finds the parts of a value that JSON would lose. msgpack-values.ts does the same for MessagePack.
import { isDate, isError, toStringTag } from '../../base/type-checks.ts'

/** The state of one walk through a value. */
export interface ValueCheck {
  readonly hasSchema: boolean
  /** Whether a consumer may get some part in another form, such as a Date as text. */
  isConverted: boolean
  /** The first part that cannot be stored. The path is filled in on the way back, so that valid values do not pay for it. */
  issue: { readonly message: string; readonly path: (string | number)[] } | null
}

export function refuse(check: ValueCheck, what: string): void {
  check.issue = { message: `the codec cannot store ${what}; convert it first`, path: [] }
}

export function refuseType(check: ValueCheck, value: unknown): void {
  refuse(check, `the type ${toStringTag(value).slice(8, -1)}`)
}

/** Call it after checking the child at `key`. */
export function hasIssueAt(check: ValueCheck, key: string | number): boolean {
  check.issue?.path.unshift(key)
  return check.issue !== null
}

/** Neither format has `undefined`, so an array gets null. A schema that allows null must not accept the item for that. */
export function checkMissingItem(check: ValueCheck): void {
  if (check.hasSchema) refuse(check, 'undefined in an array')
}

/** Whether the object is like a Map, an Error or a Promise: storing its own properties would lose its contents. */
export function hasHiddenContents(value: object): boolean {
  if (toStringTag(value) === '[object Object]') return false
  return isError(value) || Symbol.iterator in value || Object.keys(value).length === 0
}

/** `JSON.stringify` has accepted the value, so it has no cycle, and a bigint has a `toJSON`. */
export function checkJson(given: unknown, key: string | number, check: ValueCheck): void {
  if (typeof given === 'string' || typeof given === 'boolean' || given === null) return
  let value = given
  const toJSON = typeof given === 'number' ? undefined : (given as { toJSON?: unknown } | undefined)?.toJSON
  if (typeof toJSON === 'function') {
    check.isConverted = true
    if (isDate(given)) {
      if (Number.isNaN(given.getTime())) refuse(check, 'an invalid Date')
      return
    }
    value = toJSON.call(given, String(key))
  }
  if (typeof value === 'number') {
    if (!Number.isFinite(value)) refuse(check, String(value))
  } else if (typeof value === 'object') {
    if (value !== null) checkJsonObject(value, check)
  } else if (value === undefined) {
    check.isConverted = true
    if (typeof key === 'number') checkMissingItem(check)
  } else if (typeof value === 'function' || typeof value === 'symbol') refuseType(check, value)
}

function checkJsonObject(value: object, check: ValueCheck): void {
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) {
      checkJson(value[i], i, check)
      if (hasIssueAt(check, i)) return
    }
    return
  }
  const isInstance = Object.getPrototypeOf(value) !== Object.prototype
  if (isInstance && hasHiddenContents(value)) {
    refuseType(check, value)
    return
  }
  check.isConverted ||= isInstance
  for (const key in value) {
    const child = (value as Record<string, unknown>)[key]
    if (isInstance && !isData(value, key, child)) continue
    checkJson(child, key, check)
    if (hasIssueAt(check, key)) return
  }
}

/** Inherited properties are not stored, and a function of a class instance is a method. */
export function isData(instance: object, key: string, child: unknown): boolean {
  return typeof child !== 'function' && Object.hasOwn(instance, key)
}
