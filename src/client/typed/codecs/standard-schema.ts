// Validates values with any library that implements Standard Schema (https://standardschema.dev), such as Zod or Valibot.
// A built-in codec is a format, such as JSON, and an optional schema. A format may be unable to store a part of a value, which is called a
// "loss". The codec refuses a value if a consumer would notice such a loss.
import { andThen, isPromiseLike, type MaybeAsync } from '../../../base/async/maybe-async.ts'
import { brandErrorClass } from '../../../base/error-brand.ts'
import { VltavaError } from '../../../model/errors.ts'
import { showValue } from '../../common/options.ts'
import { probeLosses, valueAt } from './loss-probe.ts'
import type { Loss, ValueCheck } from './value-check.ts'

/** How many issues an error message lists. The error's `issues` has all of them. */
const ISSUES_IN_MESSAGE_MAX = 5

/** One reason why a value does not match its schema. */
export interface SchemaIssue {
  /** The schema library's description of the problem. */
  readonly message: string
  /** The keys that lead to the field; absent or empty for the value itself. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

type ValidationResult<Output> =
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
    const listed = issues.slice(0, ISSUES_IN_MESSAGE_MAX).map(describeIssue)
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

/**
 * Adds a schema to a format. Records store the schema's input, and its transforms and defaults apply when they are read. `encode`
 * validates what a consumer will get, so that it cannot store a record that the same schema would refuse to read.
 * @param onValid is called for each value that `encode` accepts, with the schema's input and output
 */
export function withSchema<Encoded>(
  { name, serialize, parse }: Format<Encoded>,
  schema: StandardSchema | undefined,
  onValid?: (input: unknown, output: unknown, encoded: Encoded) => void,
): FormatCodec<Encoded> {
  const standard = (schema as Partial<StandardSchema> | null | undefined)?.['~standard']
  if (schema !== undefined && typeof standard?.validate !== 'function') {
    const detail = `${name}: needs a Standard Schema, such as one of Zod (3.24 or newer) or Valibot, got ${showValue(schema)}. Write ${name}<Type>() for values that are not checked.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const conversionNote = ` (after conversion by the ${name} codec)`
  const accept = (encoded: Encoded, input: unknown, output: unknown): Encoded => {
    onValid?.(input, output, encoded)
    return encoded
  }
  // Refuses a value with losses that matter. Without a schema, only lost data (`contents`) matters, and not a lost method or an undefined
  // item of an array. With a schema, a loss matters if the schema looks at the lost part. To find that out, a parsed copy is validated that
  // has a probe, such as a getter, in the place of each lost part.
  const requireHarmless = (encoded: Encoded, losses: readonly Loss[]): MaybeAsync<Encoded> => {
    if (standard === undefined) {
      refuse(losses.find(({ kind }) => kind === 'contents'))
      return encoded
    }
    const copy = parse(encoded)
    const findNoticed = probeLosses(copy, losses)
    return andThen(standard.validate(copy), (probed) => {
      refuse(findNoticed(probed.issues ? null : probed.value))
      const input = parse(encoded)
      return andThen(standard.validate(input), (stored) => {
        const output = outputOf(stored, conversionNote)
        // The stored form is valid, but the schema may treat it differently from the original. If the schema refuses the probed copy, any
        // loss but a method is to blame. Otherwise an item is to blame if its two outputs differ, as when the schema coerces the stored
        // null to 0.
        refuse(
          probed.issues
            ? losses.find(({ kind }) => kind !== 'method')
            : losses.find(
                ({ kind, path }) =>
                  kind === 'item' &&
                  (valueAt(output, path) ?? null) !== (valueAt(probed.value, path) ?? null),
              ),
        )
        return accept(encoded, input, output)
      })
    })
  }
  const codec: FormatCodec<Encoded> = {
    encode: (value) => {
      const check: ValueCheck = { isConverted: false, losses: [] }
      const encoded = serialize(value, check)
      if (check.losses.length > 0) return requireHarmless(encoded, check.losses)
      if (standard === undefined) return encoded
      const note = check.isConverted ? conversionNote : ''
      const input = check.isConverted ? parse(encoded) : value
      const result = standard.validate(input)
      if (isPromiseLike(result)) return result.then((one) => accept(encoded, input, outputOf(one, note)))
      return accept(encoded, input, outputOf(result, note))
    },
    decode: (bytes) => {
      if (standard === undefined) return parse(bytes)
      const result = standard.validate(parse(bytes))
      return isPromiseLike(result) ? result.then((one) => outputOf(one, '')) : outputOf(result, '')
    },
  }
  const value = { format: { name, serialize, parse }, schema }
  for (const one of [codec.encode, codec.decode]) Object.defineProperty(one, '~definition', { value })
  return codec
}

function refuse(loss: Loss | undefined): void {
  if (loss !== undefined) throw new ValidationError([{ message: loss.message, path: loss.path }], '')
}

function outputOf(result: ValidationResult<unknown>, note: string): unknown {
  if (result.issues !== undefined) throw new ValidationError(result.issues, note)
  return result.value
}

/** Such as `items[0].cents: expected a number`. */
export function describeIssue({ path = [], message }: SchemaIssue): string {
  return path.length === 0 ? message : `${describePath(path)}: ${message}`
}

export function describePath(path: NonNullable<SchemaIssue['path']>): string {
  const steps = Array.from(path, (step, index) => {
    const key = typeof step === 'object' ? step.key : step
    if (typeof key !== 'string' || !/^[A-Za-z_$][\w$]*$/.test(key)) return `[${showValue(key)}]`
    return index === 0 ? key : `.${key}`
  })
  return steps.join('')
}
