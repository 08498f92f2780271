// This room reads and writes the bytes of Kafka's protocol.
// The words in which the tables of Kafka's APIs are written. A table is plain data: decode.ts and encode.ts walk it, and the
// compiler infers the types of the messages from it.

declare const values: unique symbol

type IntegerKind = 'int8' | 'int16' | 'uint16' | 'int32' | 'int64'
export type Kind =
  | IntegerKind
  | 'float64'
  | 'bool'
  | 'uuid'
  | 'string'
  | 'bytes'
  | 'records'
  | 'array'
  | 'struct'

/** `Out` is a value as the decoder returns it, `In` as the encoder takes it. */
export interface Field<Out = unknown, In = Out> {
  readonly [values]?: { readonly decoded: Out; readonly encodable: In }
  readonly kind: Kind
  /** Empty outside of a struct. */
  readonly name: string
  /** The first and the last version that have the field. */
  readonly since: number
  readonly until: number
  readonly nullableSince: number
  /** A tagged field stands behind the others, and only if it differs from its default. */
  readonly tag: number | null
  readonly default: unknown
  /** Of an array. */
  readonly item: Field | null
  /** Of a struct: the fields without a tag in the order of the wire, and the others by ascending tag. */
  readonly plain: readonly Field[]
  readonly tagged: readonly Field[]
}

export interface FieldOptions<Default = never> {
  readonly since?: number
  readonly until?: number
  readonly tag?: number
  readonly default?: Default
}

export type Fields = Readonly<Record<string, Field>>
export type Decoded<F extends Field> = NonNullable<F[typeof values]>['decoded']
export type Encodable<F extends Field> = NonNullable<F[typeof values]>['encodable']
/** The decoder gives every field a value, and the encoder takes the default for an omitted one. */
export type Struct<F extends Fields> = Field<
  { readonly [Name in keyof F]: Decoded<F[Name]> },
  { readonly [Name in keyof F]?: Encodable<F[Name]> | undefined }
>

/** Above every version, which is an int16. */
export const NEVER = 0x8000
/** Sixteen zero bytes: Kafka's way to name no id. */
export const NO_UUID = 'AAAAAAAAAAAAAAAAAAAAAA'
export const UUID_BYTES = 16
/** Kafka's limit, also where a compact length could say more. */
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
    until: options.until ?? NEVER,
    nullableSince: options.nullableSince ?? NEVER,
    tag: options.tag ?? null,
    default: options.default === undefined ? zero : options.default,
    item: options.item ?? null,
    plain: options.plain ?? NO_ITEMS,
    tagged: options.tagged ?? NO_ITEMS,
  }
}

/** Goes through `field`, so that V8 sees one shape of object in the loops of the codec. */
function changed<Out, In>(base: Field, changes: Partial<Field>): Field<Out, In> {
  const { tag, ...rest } = { ...base, ...changes }
  return field(base.kind, null, tag === null ? rest : { ...rest, tag })
}

export const bool = (options?: FieldOptions<boolean>): Field<boolean> => field('bool', false, options)
export const int8 = (options?: FieldOptions<number>): Field<number> => field('int8', 0, options)
export const int16 = (options?: FieldOptions<number>): Field<number> => field('int16', 0, options)
export const uint16 = (options?: FieldOptions<number>): Field<number> => field('uint16', 0, options)
export const int32 = (options?: FieldOptions<number>): Field<number> => field('int32', 0, options)
/** A value beyond 2^53 is rounded and not refused, because clients send the largest int64 to mean "no bound". */
export const int64 = (options?: FieldOptions<number>): Field<number> => field('int64', 0, options)
export const float64 = (): Field<number> => field('float64', 0)
/** As 22 characters of base64url, like the ids of Vltava. */
export const uuid = (options?: FieldOptions): Field<string> => field('uuid', NO_UUID, options)
export const string = (options?: FieldOptions): Field<string> => field('string', '', options)
/** Decoded as a view, which keeps the whole frame in memory. */
export const bytes = (options?: FieldOptions): Field<Uint8Array> => field('bytes', NO_BYTES, options)
/** Record batches. Neither direction copies them. */
export const records = (): Field<Uint8Array, Uint8Array | readonly Uint8Array[]> => field('records', NO_BYTES)

export function array<Out, In>(
  item: Field<Out, In>,
  options?: FieldOptions<null>,
): Field<readonly Out[], readonly In[]> {
  return field('array', NO_ITEMS, { ...options, item })
}

export function struct<F extends Fields>(fields: F, options?: FieldOptions): Struct<F> {
  const named = Object.entries(fields).map(([name, member]) => changed(member, { name }))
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

/** The default becomes null, except for an array: Java's tools fail on several null arrays that the protocol allows. */
export function nullable<Out, In>(base: Field<Out, In>, nullableSince = 0): Field<Out | null, In | null> {
  return changed(base, { nullableSince, default: base.kind === 'array' ? base.default : null })
}

export function isInVersion({ since, until }: Field, version: number): boolean {
  return since <= version && version <= until
}
