// The schemas of Kafka's messages and APIs. A schema is plain data that decode.ts and encode.ts interpret, and from which TypeScript infers
// the types of messages.
import type { Bytes } from '../../../base/bytes.ts'

declare const valueTypesBrand: unique symbol

type NumberKind = 'int8' | 'int16' | 'uint16' | 'int32' | 'int64' | 'float64'
type Kind = NumberKind | 'bool' | 'uuid' | 'string' | 'bytes' | 'records' | 'array' | 'struct'

/** `Out` is the decoded type, `In` the type that the encoder accepts. */
export interface Field<Out = unknown, In = Out> {
  readonly [valueTypesBrand]?: { readonly decoded: Out; readonly encodable: In }
  readonly kind: Kind
  /** The field's name in its struct; empty for a top-level field or array item. */
  readonly name: string
  /** The first and the last version that have the field. */
  readonly since: number
  readonly until: number
  readonly nullableSince: number
  /** Tagged fields follow the untagged ones, and are written only if they differ from their default. */
  readonly tag: number | null
  readonly default: unknown
  readonly item: Field | null
  /** The untagged fields of a struct, in wire order. Its tagged fields are in `tagged`, by ascending tag. */
  readonly plain: readonly Field[]
  readonly tagged: readonly Field[]
}

interface FieldOptions<Default = never> {
  readonly since?: number
  readonly until?: number
  readonly tag?: number
  readonly default?: Default
}

type Fields = Readonly<Record<string, Field>>
export type Decoded<F extends Field> = NonNullable<F[typeof valueTypesBrand]>['decoded']
export type Encodable<F extends Field> = NonNullable<F[typeof valueTypesBrand]>['encodable']
/** Decoding fills in every field; encoding uses the default for omitted fields. */
type Struct<F extends Fields> = Field<
  { readonly [Name in keyof F]: Decoded<F[Name]> },
  { readonly [Name in keyof F]?: Encodable<F[Name]> | undefined }
>

/** Greater than any API version, which is an int16. */
export const UNREACHABLE_VERSION = 0x8000
/** The all-zero UUID, which means "no id" in Kafka. */
export const NO_UUID = 'AAAAAAAAAAAAAAAAAAAAAA'
export const UUID_BYTES = 16
/** Kafka's maximum string length, also for compact strings. */
export const STRING_MAX_BYTES = 0x7fff

const NO_BYTES = new Uint8Array(0)
const NO_ITEMS: readonly never[] = []

function field<Out, In = Out>(
  kind: Kind,
  zero: unknown,
  options: FieldOptions<unknown> &
    Partial<Pick<Field, 'name' | 'nullableSince' | 'item' | 'plain' | 'tagged'>> = {},
): Field<Out, In> {
  return {
    kind,
    name: options.name ?? '',
    since: options.since ?? 0,
    until: options.until ?? UNREACHABLE_VERSION,
    nullableSince: options.nullableSince ?? UNREACHABLE_VERSION,
    tag: options.tag ?? null,
    default: options.default === undefined ? zero : options.default,
    item: options.item ?? null,
    plain: options.plain ?? NO_ITEMS,
    tagged: options.tagged ?? NO_ITEMS,
  }
}

/** Copies a schema field with its properties in a fixed order, so that all fields share one V8 hidden class. */
function copyFieldWith<Out, In>(base: Field, changes: Partial<Field>): Field<Out, In> {
  const { tag, ...rest } = { ...base, ...changes }
  return field(base.kind, null, tag === null ? rest : { ...rest, tag })
}

export const bool = (options?: FieldOptions<boolean>): Field<boolean> => field('bool', false, options)
export const int8 = (options?: FieldOptions<number>): Field<number> => field('int8', 0, options)
export const int16 = (options?: FieldOptions<number>): Field<number> => field('int16', 0, options)
export const uint16 = (options?: FieldOptions<number>): Field<number> => field('uint16', 0, options)
export const int32 = (options?: FieldOptions<number>): Field<number> => field('int32', 0, options)
/** Values beyond 2^53 are rounded, not rejected: clients send the largest int64 to mean "unlimited". */
export const int64 = (options?: FieldOptions<number>): Field<number> => field('int64', 0, options)
export const float64 = (): Field<number> => field('float64', 0)
/** Represented as 22 base64url characters, like Vltava's ids. */
export const uuid = (options?: FieldOptions<string>): Field<string> => field('uuid', NO_UUID, options)
export const string = (options?: FieldOptions): Field<string> => field('string', '', options)
/** Decoded as a subarray, which keeps the whole frame in memory. */
export const bytes = (options?: FieldOptions): Field<Bytes> => field('bytes', NO_BYTES, options)
/** Record batches, encoded and decoded without copying. */
export const records = (): Field<Bytes, Bytes | readonly Bytes[]> => field('records', NO_BYTES)

export function array<Out, In>(
  item: Field<Out, In>,
  options?: FieldOptions<null>,
): Field<readonly Out[], readonly In[]> {
  return field('array', NO_ITEMS, { ...options, item })
}

export function struct<F extends Fields>(fields: F, options?: FieldOptions): Struct<F> {
  const named = Object.entries(fields).map(([name, member]) => copyFieldWith(member, { name }))
  return field('struct', Object.fromEntries(named.map((member) => [member.name, member.default])), {
    ...options,
    plain: named.filter(({ tag }) => tag === null),
    tagged: named.filter(({ tag }) => tag !== null).sort((a, b) => a.tag! - b.tag!),
  })
}

/** An array of structs. */
export function list<F extends Fields>(
  fields: F,
  options?: FieldOptions<null>,
): Field<readonly Decoded<Struct<F>>[], readonly Encodable<Struct<F>>[]> {
  return array(struct(fields), options)
}

/** Makes a field nullable. It defaults to null, except an array: Java's tools fail on some null arrays. */
export function nullable<Out, In>(base: Field<Out, In>, nullableSince = 0): Field<Out | null, In | null> {
  return copyFieldWith(base, { nullableSince, default: base.kind === 'array' ? base.default : null })
}

export function isInVersion({ since, until }: Field, version: number): boolean {
  return since <= version && version <= until
}

/** One API of Kafka's protocol: its key, the versions that Vltava supports, and the schemas of its request and response. */
export interface KafkaApi<Request extends Field = Field, Response extends Field = Field> {
  readonly key: number
  readonly name: string
  readonly minVersion: number
  readonly maxVersion: number
  readonly advertisedMinVersion: number
  /** The first version with compact lengths and tagged fields. */
  readonly flexibleFrom: number
  readonly request: Request
  readonly response: Response
}

/** Fields that the request's version lacks have their default value. */
export type RequestOf<Api extends KafkaApi> = Decoded<Api['request']>
/** The encoder drops fields that the request's version lacks. */
export type ResponseOf<Api extends KafkaApi> = Encodable<Api['response']>

export function defineKafkaApi<Request extends Fields, Response extends Fields>(definition: {
  readonly key: number
  readonly name: string
  readonly versions: readonly [min: number, max: number]
  readonly advertisedMinVersion?: number
  readonly flexibleFrom: number
  readonly request: Request
  readonly response: Response
}): KafkaApi<Struct<Request>, Struct<Response>> {
  const [minVersion, maxVersion] = definition.versions
  return {
    key: definition.key,
    name: definition.name,
    minVersion,
    maxVersion,
    advertisedMinVersion: definition.advertisedMinVersion ?? minVersion,
    flexibleFrom: definition.flexibleFrom,
    request: struct(definition.request),
    response: struct(definition.response),
  }
}
