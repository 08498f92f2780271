// Validates values with any library that implements Standard Schema (https://standardschema.dev), such as Zod or Valibot.
// A built-in codec is a format, such as JSON, and an optional schema. A format may be unable to store a part of a value, which is called a
// "loss". The codec refuses a value if a consumer would notice such a loss.
import { andThen, isPromiseLike, type MaybeAsync } from '../../../base/async/maybe-async.ts'
import { brandErrorClass } from '../../../base/error-brand.ts'
import { VltavaError } from '../../../model/errors.ts'
import { showValue } from '../../common/options.ts'
import type { Format, Loss, ValueCheck } from './value-check.ts'
import { storeWhole } from './whole-output.ts'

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

/**
 * The format and schema of which a codec was made. Both of its functions carry this as `~definition`, so a copy of the codec in which one
 * function was replaced can be recognized.
 */
export interface CodecDefinition {
  readonly format: Format<string | Uint8Array>
  readonly schema: StandardSchema | undefined
}

export interface FormatCodec<Encoded> {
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
export type LossCheck = <Encoded>(
  losses: readonly Loss[],
  format: Format<Encoded>,
  encoded: Encoded,
  schema: StandardSchema,
  next: (encoded: Encoded) => MaybeAsync<Encoded>,
) => MaybeAsync<Encoded>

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
  let isAsync = false
  /** Without `given`, the format has converted the value. */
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

export function refuse(loss: Loss | undefined): void {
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
