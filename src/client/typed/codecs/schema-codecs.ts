// The codecs `json` and `text`, and what they share with `msgpack`. Such a codec is a *format* and an optional schema, from any library
// that implements Standard Schema (https://standardschema.dev), such as Zod or Valibot. `json` and `text` refuse malformed UTF-8, because
// replacement characters would change the data unnoticed.
//
// A format may be unable to store a part of a value, such as a Map or a method in JSON. That part is a *loss*, and the codec refuses the
// value if a consumer would notice it. `withSchema` encodes a value in these steps: the format serializes it and lists the losses,
// `checkLosses` judges those, the schema validates it, and a `Store` chooses what the record holds.
//
// A schema's output can differ from its input: it may drop fields, generate defaults or transform values. Consumers run the schema again on
// the stored value, so that must give the same output. The input would not do if a default is generated, and would reveal dropped fields.
// The output would not do if the schema refuses it or transforms it again. So a `Store` tries mixtures of the two.
import { andThen, isPromiseLike, type MaybeAsync } from '../../../base/async/promises.ts'
import { brandErrorClass } from '../../../base/errors.ts'
import { isDate, isError, toStringTag } from '../../../base/type-checks.ts'
import { isWellFormed, LONE_SURROGATE } from '../../../base/unicode.ts'
import { TOO_DEEP } from '../../../model/bounded-json.ts'
import { VltavaError } from '../../../model/errors.ts'
import { VALUE_DEPTH_MAX } from '../../../model/limits.ts'
import { showValue } from '../../common/options.ts'
import type { Codec } from './codec.ts'

/** How many issues an error message lists. The error's `issues` has all of them. */
const ISSUES_IN_MESSAGE_MAX = 5

/** One reason why a value does not match its schema. */
export interface SchemaIssue {
  /** The schema library's description of the problem. */
  readonly message: string
  /** The keys that lead to the field; absent or empty for the value itself. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

export type ValidationResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] }

/** A schema of Zod, Valibot, ArkType or any other library that implements version 1 of Standard Schema. */
export interface StandardSchema<Input = unknown, Output = Input> {
  /** The interface that the schema library provides. */
  readonly '~standard': {
    readonly version: 1
    readonly validate: (value: unknown) => ValidationResult<Output> | PromiseLike<ValidationResult<Output>>
    readonly types?: { readonly input: Input; readonly output: Output } | undefined
  }
}

/** The `cause` of an INVALID_VALUE or DECODE_FAILED error when a value does not match its schema, or the codec cannot store a field. */
export class ValidationError extends Error {
  static {
    brandErrorClass(ValidationError, 'vltava.validation')
  }

  override readonly name = 'ValidationError'
  /** Every issue that the schema reported. */
  readonly issues: readonly SchemaIssue[]

  /** Internal. */
  constructor(issues: readonly SchemaIssue[], note: string) {
    const listed = issues
      .slice(0, ISSUES_IN_MESSAGE_MAX)
      .map(({ path, message }) => (path?.length ? `${describePath(path)}: ${message}` : message))
    if (issues.length > listed.length) listed.push(`and ${issues.length - listed.length} more`)
    super(listed.join('; ') + note)
    this.issues = issues
  }
}

/** A format without a schema. */
export interface Format<Encoded> {
  /** The name of the codec's function, for messages. */
  readonly name: string
  /** Records in `check` what it converts or cannot store. */
  readonly serialize: (value: unknown, check: ValueCheck) => Encoded
  readonly parse: (encoded: Encoded | Uint8Array) => unknown
}

/** The state of one walk through a value. */
export interface ValueCheck {
  /** Whether a consumer may get some part in another form, such as a Date as text. */
  isConverted: boolean
  readonly losses: Loss[]
  /** Set by a format that limits the depth. The reader's does not, because it encodes only keys to search for. */
  nesting?: Nesting
}

/** A part of a value that a format cannot store. */
interface Loss {
  /**
   * `contents`: data would be lost. `method`: a function is left out. `item`: an undefined item of an array becomes null. The last two are
   * accepted, unless the codec has a schema that notices them.
   */
  readonly kind: 'contents' | 'method' | 'item'
  readonly message: string
  /** The keys that lead to the part. They are added as the walk returns from it, so that valid values do not pay for tracking paths. */
  readonly path: (string | number)[]
}

/**
 * The format and schema of which a codec was made. Both of its functions carry this as `~definition`, so a copy of the codec in which one
 * function was replaced can be recognized.
 */
export interface CodecDefinition {
  readonly format: Format<string | Uint8Array>
  readonly schema: StandardSchema | undefined
}

interface FormatCodec<Encoded> {
  readonly encode: (value: unknown) => MaybeAsync<Encoded>
  readonly decode: (bytes: Uint8Array) => unknown
}

/** Runs the schema on a trial value. It never throws or rejects. */
export type Read = (value: unknown) => MaybeAsync<ValidationResult<unknown>>

/** Chooses what a record stores for a valid `input`, which the schema has turned into `output`. `encoded` is the serialized input. */
export type Store<Encoded> = (
  format: Format<Encoded>,
  encoded: Encoded,
  input: unknown,
  output: unknown,
  read: Read,
) => MaybeAsync<Encoded>

/** Calls `next`, unless the schema would notice one of the losses. */
type LossCheck = <Encoded>(
  losses: readonly Loss[],
  format: Format<Encoded>,
  encoded: Encoded,
  schema: StandardSchema,
  next: (encoded: Encoded) => MaybeAsync<Encoded>,
) => MaybeAsync<Encoded>

/**
 * The codec for JSON. Sent and consumed values are checked against the schema, which also gives them their type.
 * @example
 * ```ts
 * import { createClient, json } from 'vltava/client'
 * import { z } from 'zod'
 *
 * const Order = z.object({ customer: z.string(), cents: z.number().int() })
 * const client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const orders = client.topic('orders', { value: json(Order) })
 * await orders.send({ customer: 'ada', cents: 1250 })
 * ```
 */
export function json<Input, Value>(schema: StandardSchema<Input, Value>): Codec<Value, Input>
/** The codec for JSON whose type is declared but not checked, as in `json<Order>()`. */
export function json<Value = unknown>(): Codec<Value>
export function json(schema?: StandardSchema): Codec<unknown> {
  return withSchema({ ...jsonFormat(), serialize: toLimitedJson }, schema, checkLosses)
}

/** The `json` of `vltava/client/reader`. A reader encodes only keys, so its pages do without the code that examines losses. */
export const readerJson = ((schema?: StandardSchema) => withSchema(jsonFormat(), schema)) as typeof json

/** The codec for strings that are checked against a schema, such as `text(z.uuid())`. */
export function text<Input extends string, Value>(schema: StandardSchema<Input, Value>): Codec<Value, Input>
/**
 * The codec for strings, stored as UTF-8. It is the default for keys.
 * @example
 * ```ts
 * import { createClient, text } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const greetings = client.topic('greetings', { value: text() })
 * await greetings.send('hello')
 * ```
 */
export function text(): Codec<string>
export function text(schema?: StandardSchema): Codec<unknown, never> {
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
  const parse = (encoded: string | Uint8Array): string =>
    typeof encoded === 'string' ? encoded : decoder.decode(encoded)
  return withSchema({ name: 'text', serialize: requireString, parse }, schema)
}

/**
 * Adds a schema to a format. `encode` validates the value in the form that a consumer will get, so that it cannot store a record that the
 * same schema would refuse to read.
 * @param checkLosses without it, every loss is refused if there is a schema
 */
export function withSchema<Encoded>(
  format: Format<Encoded>,
  schema: StandardSchema | undefined,
  checkLosses?: LossCheck,
  store: Store<Encoded> = storeWhole,
): FormatCodec<Encoded> {
  const { name, serialize, parse } = format
  const standard = (schema as Partial<StandardSchema> | null | undefined)?.['~standard']
  if (schema !== undefined && typeof standard?.validate !== 'function') {
    const detail = `${name}: needs a Standard Schema, such as one of Zod (3.24 or newer) or Valibot, got ${showValue(schema)}. Write ${name}<Type>() for values that are not checked.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const readNow = readerOf(schema, false)
  // Set for good once the schema has returned a promise.
  let isAsync = false
  /** `given` is the caller's value. It is left out if the format has converted it, so that the schema gets what a consumer would parse. */
  const encodeValid = (encoded: Encoded, given?: unknown): MaybeAsync<Encoded> => {
    const note = given === undefined ? ` (after conversion by the ${name} codec)` : ''
    const input = note || isAsync ? parse(encoded) : given
    const result = standard!.validate(input)
    if (!isPromiseLike(result)) return store(format, encoded, input, outputOf(result, note), readNow)
    if (isAsync)
      return result.then((one) => store(format, encoded, input, outputOf(one, note), readerOf(schema, true)))
    // The caller may modify its value while an async schema runs, so such a schema starts over with a copy.
    isAsync = true
    result.then(undefined, () => {})
    return encodeValid(encoded, given)
  }
  const codec: FormatCodec<Encoded> = {
    encode: (value) => {
      const check: ValueCheck = { isConverted: false, losses: [] }
      const encoded = serialize(value, check)
      const { losses } = check
      if (losses.length > 0) {
        if (schema && checkLosses) return checkLosses(losses, format, encoded, schema, encodeValid)
        // Without a schema, only lost data matters, and not a lost method or an undefined item of an array.
        refuse(losses.find(({ kind }) => schema ?? kind === 'contents'))
      }
      return schema ? encodeValid(encoded, check.isConverted ? undefined : value) : encoded
    },
    decode: (bytes) => (standard ? andThen(standard.validate(parse(bytes)), outputOf) : parse(bytes)),
  }
  const value = { format, schema }
  for (const one of [codec.encode, codec.decode]) Object.defineProperty(one, '~definition', { value })
  return codec
}

/**
 * A trial value can make a transform throw, which Zod reports as a rejected promise. Without `mayWait`, a promise therefore counts as a
 * refusal, so that a synchronous schema stays synchronous.
 */
export function readerOf(schema: StandardSchema | undefined, mayWait: boolean): Read {
  const refused = { issues: [] }
  return (value) => {
    try {
      const result = schema!['~standard'].validate(value)
      if (!isPromiseLike(result)) return result
      const settled = result.then(undefined, () => refused)
      if (mayWait) return settled
    } catch {}
    return refused
  }
}

function refuse(loss: Loss | undefined): void {
  if (loss !== undefined) throw new ValidationError([{ message: loss.message, path: loss.path }], '')
}

function outputOf(result: ValidationResult<unknown>, note = ''): unknown {
  if (result.issues !== undefined) throw new ValidationError(result.issues, note)
  return result.value
}

/** Such as `items[0].cents`. */
export function describePath(path: NonNullable<SchemaIssue['path']>): string {
  const steps = Array.from(path, (step, index) => {
    const key = typeof step === 'object' ? step.key : step
    if (typeof key !== 'string' || !/^[A-Za-z_$][\w$]*$/.test(key)) return `[${showValue(key)}]`
    return index === 0 ? key : `.${key}`
  })
  return steps.join('')
}

function jsonFormat(): Format<string> {
  const decoder = new TextDecoder('utf-8', { fatal: true })
  const parse = (encoded: string | Uint8Array): unknown =>
    JSON.parse(typeof encoded === 'string' ? encoded : decoder.decode(encoded))
  return { name: 'json', serialize: toJson, parse }
}

function toJson(value: unknown, check: ValueCheck): string {
  const encoded = JSON.stringify(value) as string | undefined
  if (encoded === undefined) throw new TypeError(`JSON cannot hold ${showValue(value)}`)
  checkJson(value, '', check)
  return encoded
}

function toLimitedJson(value: unknown, check: ValueCheck): string {
  check.nesting = new Nesting()
  try {
    return toJson(value, check)
  } catch (thrown) {
    // If `JSON.stringify` has overflowed the stack, the check throws an error that names the limit.
    if (thrown instanceof RangeError) checkJson(value, '', check)
    throw thrown
  }
}

function requireString(value: unknown): string {
  if (typeof value !== 'string') throw new TypeError(`expected a string, got ${showValue(value)}`)
  if (!isWellFormed(value)) throw new TypeError(LONE_SURROGATE)
  return value
}

/**
 * Notes in `check` what JSON converts or loses. It leaves cycles and bigints to `JSON.stringify`, which must come first.
 */
function checkJson(given: unknown, key: string | number, check: ValueCheck): void {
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

/** Counts the arrays and objects around the part that a walk through a value has reached, and ends the walk at the limit. */
export class Nesting {
  #depth = 0

  enter(): void {
    if (++this.#depth > VALUE_DEPTH_MAX) throw new TypeError(`it ${TOO_DEEP}`)
  }

  leave(): void {
    this.#depth--
  }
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

/** Inherited properties are not stored, and a function of a class instance is a method. */
export function isData(instance: object, key: string, child: unknown): boolean {
  return typeof child !== 'function' && Object.hasOwn(instance, key)
}

/**
 * A loss matters only if the schema reads that part, or passes it on to consumers. Standard Schema cannot list a schema's fields, and a
 * transform can rename them. So the schema is run on a copy that has a getter in the place of each lost part, and the getter notes whether
 * it is called.
 */
export const checkLosses: LossCheck = (losses, { parse }, encoded, { '~standard': standard }, next) => {
  const copy = parse(encoded)
  const findNoticed = probeLosses(copy, losses)
  return andThen(standard.validate(copy), (probed) => {
    refuse(findNoticed(probed.issues ? null : probed.value))
    const accept = (): typeof encoded => next(encoded) as typeof encoded
    if (!probed.issues && !losses.some(({ kind }) => kind === 'item')) return accept()
    return andThen(standard.validate(parse(encoded)), (stored) => {
      // If the stored form is valid, the schema may still treat it differently from the original. If the schema refuses the probed copy,
      // any loss but a method is to blame. Otherwise an item is to blame if its two outputs differ, as when the schema coerces the stored
      // null to 0.
      if (!stored.issues)
        refuse(
          losses.find(({ kind, path }) =>
            probed.issues
              ? kind !== 'method'
              : kind === 'item' &&
                (valueAt(stored.value, path) ?? null) !== (valueAt(probed.value, path) ?? null),
          ),
        )
      return accept()
    })
  })
}

/**
 * Adds the getters to a parsed copy of the value.
 * @returns a function that takes the schema's output for that copy, and finds a loss that a consumer would notice
 */
function probeLosses(copy: unknown, losses: readonly Loss[]): (output: unknown) => Loss | undefined {
  let noticed: Loss | undefined
  for (const loss of losses) {
    const parent = valueAt(copy, loss.path.slice(0, -1)) as Record<string, unknown>
    const key = loss.path.at(-1)
    // The lost part is the whole value, or its parent is no object in the copy. No getter can watch it, so the loss counts as noticed.
    if (key === undefined || Object(parent) !== parent) return () => loss
    const stored = parent[key]
    // The format has stored null for an undefined item of an array. Test that the schema accepts the undefined too.
    if (loss.kind === 'item') parent[key] = undefined
    else
      Object.defineProperty(parent, key, {
        configurable: true,
        // A lost method is not enumerable, so only a schema that names it reads it.
        enumerable: loss.kind === 'contents',
        get: () => {
          noticed ??= loss
          return stored
        },
        set: () => {},
      })
  }
  return (output) => {
    // Calls the getters of objects that the schema has passed on unread, as `z.unknown()` does.
    const parts = new Set([output])
    for (const part of parts)
      if (typeof part === 'object' && part !== null)
        for (const child of part instanceof Map || part instanceof Set ? part : Object.values(part))
          parts.add(child)
    return noticed
  }
}

type Fields = Readonly<Record<string, unknown>> | undefined

/**
 * Tries the schema's output as a whole, and stores the first candidate from which the schema makes `output`. Keys are always encoded in
 * this way, so that the full client and the browser's reader spell them alike. It is part of every page that uses a codec, so it stays
 * small and refuses the harder cases. The values of a typed topic use stored-form.ts instead, which solves those too.
 */
function storeWhole<Encoded>(
  format: Format<Encoded>,
  encoded: Encoded,
  input: unknown,
  output: unknown,
  read: Read,
): MaybeAsync<Encoded> {
  if (input === output) return encoded
  const candidates = [output, withInputs(input, output, true), withInputs(input, output, false)]
  const next = (): Encoded | Promise<Encoded> => {
    if (candidates.length === 0)
      throw new TypeError('the codec cannot store what the schema returns; convert it outside the schema')
    let stored: Encoded
    try {
      stored = format.serialize(candidates.shift(), { isConverted: false, losses: [] })
    } catch {
      return next()
    }
    if (stored === encoded) return stored
    return andThen(read(format.parse(stored)), (result) =>
      !result.issues && textOf(result.value) === textOf(output) ? stored : next(),
    )
  }
  return next()
}

/**
 * Has the fields of the output in their order, each with its value in the input if there is one.
 * @param respells whether a text is spelled as its output, so that 'Ada' becomes 'ada' if it is read as 'ada' or 'user:ada', and '07'
 * becomes '7' if it is read as a number. One that is read as an object becomes its JSON, as with a URL, or else lower case.
 */
function withInputs(input: unknown, output: unknown, respells: boolean): unknown {
  if (Array.isArray(input)) return input.map((item, i) => withInputs(item, (output as Fields)?.[i], respells))
  if (typeof input === 'string') {
    const core = input.trim().toLowerCase()
    if (typeof output === 'object') return respells ? ((output as Date | null)?.toJSON?.() ?? core) : input
    const text = String(output as string)
    // A text that its output lacks is never stored: other texts may give the same output, and a hash is meant to hide it.
    if (!respells) return text !== output || text.includes(input) ? input : text
    const start = text.toLowerCase().lastIndexOf(core)
    return start < 0 || text !== output ? text : text.slice(start, start + core.length)
  }
  if (toStringTag(input) !== '[object Object]') return input === undefined ? output : input
  return Object.fromEntries(
    Object.entries(output ?? {}).map(([key, field]) => [
      key,
      withInputs((input as Fields)![key], field, respells),
    ]),
  )
}

function textOf(value: unknown): string {
  return JSON.stringify(value, (_, part: unknown) =>
    typeof part === 'bigint' ? `${part}n` : part instanceof Map || part instanceof Set ? [...part] : part,
  )
}

/** Follows only own properties, so that a key such as `__proto__` cannot lead to a prototype. */
export function valueAt(value: unknown, path: Readonly<Loss['path']>): unknown {
  return path.reduce((parent, key) => Object.getOwnPropertyDescriptor(parent ?? {}, key)?.value, value)
}
