// Finds the parts of a value that JSON would lose. msgpack-values.ts does the same for MessagePack.
import { isDate, isError, toStringTag } from '../../../base/type-checks.ts'
import type { Nesting } from './nesting.ts'

/** A part of a value that a format cannot store. */
export interface Loss {
  /**
   * `contents`: data would be lost. `method`: a function is left out. `item`: an undefined item of an array becomes null. The last two are
   * accepted, unless the codec has a schema that notices them.
   */
  readonly kind: 'contents' | 'method' | 'item'
  readonly message: string
  /** The keys that lead to the part. They are added as the walk returns from it, so that valid values do not pay for tracking paths. */
  readonly path: (string | number)[]
}

/** The state of one walk through a value. */
export interface ValueCheck {
  /** Whether a consumer may get some part in another form, such as a Date as text. */
  isConverted: boolean
  readonly losses: Loss[]
  /** Set by a format that limits the depth. The reader's does not, because it encodes only keys to search for. */
  nesting?: Nesting
}

/** A format without a schema. */
export interface Format<Encoded> {
  /** The name of the codec's function, for messages. */
  readonly name: string
  /** Records in `check` what it converts or cannot store. */
  readonly serialize: (value: unknown, check: ValueCheck) => Encoded
  readonly parse: (encoded: Encoded | Uint8Array) => unknown
}

export function addLoss(check: ValueCheck, what: string, kind: Loss['kind'] = 'contents'): void {
  check.losses.push({ kind, message: `the codec cannot store ${what}; convert it first`, path: [] })
}

export function addLostType(check: ValueCheck, value: unknown, kind?: Loss['kind']): void {
  addLoss(check, `the type ${toStringTag(value).slice(8, -1)}`, kind)
}

/** Call it after checking the child at `key`, with the number of losses before that. */
export function prependKey({ losses }: ValueCheck, earlierCount: number, key: string | number): void {
  for (let i = earlierCount; i < losses.length; i++) losses[i]!.path.unshift(key)
}

/** Whether the object is like a Map or a Promise: storing its own properties would lose its contents. */
export function hasHiddenContents(value: object): boolean {
  if (toStringTag(value) === '[object Object]') return false
  return Symbol.iterator in value || Object.keys(value).length === 0
}

/** An object that only inherits from Error has ordinary properties. */
export function isNativeError(value: object): value is Error {
  return isError(value) && toStringTag(value) !== '[object Object]'
}

/**
 * Notes in `check` what JSON converts or loses. It leaves cycles and bigints to `JSON.stringify`, which must come first.
 */
export function checkJson(given: unknown, key: string | number, check: ValueCheck): void {
  if (typeof given === 'string' || typeof given === 'boolean' || given === null) return
  let value = given
  const toJSON = typeof given === 'number' ? undefined : (given as { toJSON?: unknown } | undefined)?.toJSON
  if (typeof toJSON === 'function') {
    check.isConverted = true
    if (isDate(given)) {
      if (Number.isNaN(given.getTime())) addLoss(check, 'an invalid Date')
      return
    }
    value = toJSON.call(given, String(key))
  }
  if (typeof value === 'number') {
    if (!Number.isFinite(value)) addLoss(check, String(value))
  } else if (typeof value === 'object') {
    if (value === null) return
    check.nesting?.enter()
    checkJsonObject(value, check)
    check.nesting?.leave()
  } else if (value === undefined) {
    check.isConverted = true
    if (typeof key === 'number') addLoss(check, 'undefined in an array', 'item')
  } else if (typeof value === 'function' && typeof key === 'string') addLostType(check, value, 'method')
  else if (typeof value === 'function' || typeof value === 'symbol') addLostType(check, value)
}

function checkJsonChild(child: unknown, key: string | number, check: ValueCheck): void {
  const earlierCount = check.losses.length
  checkJson(child, key, check)
  prependKey(check, earlierCount, key)
}

function checkJsonObject(value: object, check: ValueCheck): void {
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) checkJsonChild(value[i], i, check)
    return
  }
  const isInstance = Object.getPrototypeOf(value) !== Object.prototype
  if (isInstance) {
    check.isConverted = true
    if (value instanceof String || value instanceof Number || value instanceof Boolean) {
      checkJson(value.valueOf(), '', check)
      return
    }
    if (hasHiddenContents(value)) {
      addLostType(check, value)
      return
    }
    if (isNativeError(value) && value.message !== '' && !Object.keys(value).includes('message')) {
      addLoss(check, 'the message of an Error')
      prependKey(check, check.losses.length - 1, 'message')
    }
  }
  for (const key in value) {
    const child = (value as Record<string, unknown>)[key]
    if (!isInstance || isData(value, key, child)) checkJsonChild(child, key, check)
  }
}

/** Inherited properties are not stored, and a function of a class instance is a method. */
export function isData(instance: object, key: string, child: unknown): boolean {
  return typeof child !== 'function' && Object.hasOwn(instance, key)
}
