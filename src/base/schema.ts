// Schema combinators. One schema gives a message's TypeScript type, encoder, validating decoder and documentation. A struct is
// encoded as an array of its fields. Fields are only appended and readers ignore unknown ones, so versions stay compatible.
import { unreachable } from './assert.ts'
import type { Bytes } from './bytes.ts'
import { inThisRealm, isUint8Array } from './type-checks.ts'

/** The allowed msgpack values: no maps, no extension types. */
export type Wire = null | boolean | number | string | Uint8Array | readonly Wire[]

/** A received value violates its schema. The path locates the field, such as `request.partitions[3].offset`. */
export class SchemaError extends Error {
  override readonly name = 'SchemaError'
  readonly path: string
  readonly problem: string

  constructor(path: string, problem: string) {
    super(`${path}: ${problem}`)
    this.path = path
    this.problem = problem
  }
}

/** A container decodes its parts with this path and prepends their location to an error, so valid input builds no strings. */
const RELATIVE_PATH = ''

function prependPath(path: string, thrown: unknown): unknown {
  return thrown instanceof SchemaError ? new SchemaError(path + thrown.path, thrown.problem) : thrown
}

/** The arguments of a schema's combinator. */
export type SchemaShape =
  | { readonly kind: 'boolean' }
  | { readonly kind: 'integer' | 'bytes'; readonly min: number; readonly max: number }
  | { readonly kind: 'text'; readonly max: number; readonly regex: RegExp | undefined }
  | { readonly kind: 'oneOf'; readonly names: readonly string[] }
  | { readonly kind: 'nullable'; readonly inner: Schema<unknown>; readonly nil: null | undefined }
  | { readonly kind: 'list'; readonly element: Schema<unknown>; readonly max: number }
  | { readonly kind: 'struct'; readonly fields: Readonly<Record<string, Schema<unknown>>> }

export interface SchemaDoc {
  readonly type: string
  /** Absent if the codec generator does not support the combinator. */
  readonly shape?: SchemaShape
  readonly fields?: readonly { readonly name: string; readonly doc: SchemaDoc }[]
}

export interface Schema<T> {
  encode(value: T): Wire
  /** @throws SchemaError */
  decode(wire: unknown, path: string): T
  /** The default for a field that a writer omits. Absent if the field is required. */
  readonly fallback?: { readonly value: T; readonly isOmitted: boolean }
  /** Only for the protocol reference and the codec generator. The build removes it, so nothing else may call it. */
  describe(): SchemaDoc
}

export type Infer<S> = S extends Schema<infer T> ? T : never

function describeWireValue(wire: unknown): string {
  if (typeof wire === 'string') return `text of ${wire.length} characters`
  if (isUint8Array(wire)) return `${wire.length} bytes`
  if (Array.isArray(wire)) return `a list of ${wire.length}`
  return String(wire)
}

/** A safe integer from min to max, both inclusive. */
export function integer<T extends number = number>(min: number, max: number): Schema<T> {
  return {
    encode: (value) => value,
    decode(wire, path) {
      if (typeof wire === 'number' && Number.isSafeInteger(wire) && wire >= min && wire <= max)
        return wire as T
      throw new SchemaError(path, `must be an integer from ${min} to ${max}, got ${describeWireValue(wire)}`)
    },
    describe: () => ({ type: `integer ${min}..${max}`, shape: { kind: 'integer', min, max } }),
  }
}

export function boolean(): Schema<boolean> {
  return {
    encode: (value) => value,
    decode(wire, path) {
      if (typeof wire === 'boolean') return wire
      throw new SchemaError(path, `must be true or false, got ${describeWireValue(wire)}`)
    },
    describe: () => ({ type: 'boolean', shape: { kind: 'boolean' } }),
  }
}

/** `charactersMax` counts UTF-16 code units. */
export function text<T extends string = string>(
  charactersMax: number,
  pattern?: { readonly regex: RegExp; readonly meaning: string },
): Schema<T> {
  return {
    encode: (value) => value,
    decode(wire, path) {
      if (typeof wire !== 'string' || wire.length > charactersMax) {
        throw new SchemaError(
          path,
          `must be text of at most ${charactersMax} characters, got ${describeWireValue(wire)}`,
        )
      }
      if (pattern !== undefined && !pattern.regex.test(wire))
        throw new SchemaError(path, `must be ${pattern.meaning}`)
      return wire as T
    },
    describe: () => ({
      type: pattern?.meaning ?? `text of at most ${charactersMax} characters`,
      shape: { kind: 'text', max: charactersMax, regex: pattern?.regex },
    }),
  }
}

/** A finite number that may have a fraction. Encoded as a string, because the wire format allows only integers. */
export function decimal(): Schema<number> {
  const digits = text(32)
  return {
    encode: String,
    decode(wire, path) {
      const value = Number(digits.decode(wire, path))
      if (Number.isFinite(value)) return value
      throw new SchemaError(path, 'expected a decimal number')
    },
    describe: () => ({ type: 'decimal number as text' }),
  }
}

/** The decoded value is a view on the received message. */
export function bytes(lengthMin: number, lengthMax: number): Schema<Bytes> {
  return {
    encode: inThisRealm,
    decode(wire, path) {
      if (isUint8Array(wire) && wire.length >= lengthMin && wire.length <= lengthMax) return wire
      throw new SchemaError(
        path,
        `must be ${lengthMin} to ${lengthMax} bytes, got ${describeWireValue(wire)}`,
      )
    },
    describe: () => ({
      type: `bytes ${lengthMin}..${lengthMax}`,
      shape: { kind: 'bytes', min: lengthMin, max: lengthMax },
    }),
  }
}

export function list<T>(element: Schema<T>, lengthMax: number): Schema<readonly T[]> {
  return {
    encode: (value) => value.map((item) => element.encode(item)),
    decode(wire, path) {
      if (!Array.isArray(wire) || wire.length > lengthMax) {
        throw new SchemaError(path, `must be a list of at most ${lengthMax}, got ${describeWireValue(wire)}`)
      }
      const items: T[] = []
      try {
        for (let i = 0; i < wire.length; i++) items.push(element.decode(wire[i], RELATIVE_PATH))
      } catch (thrown) {
        throw prependPath(`${path}[${items.length}]`, thrown)
      }
      return items
    },
    describe: () => ({
      type: `list of at most ${lengthMax}`,
      shape: { kind: 'list', element, max: lengthMax },
      fields: [{ name: '[]', doc: element.describe() }],
    }),
  }
}

export function nullable<T>(inner: Schema<T>): Schema<T | null> {
  return {
    encode: (value) => (value === null ? null : inner.encode(value)),
    decode: (wire, path) => (wire === null ? null : inner.decode(wire, path)),
    describe: () => ({
      ...inner.describe(),
      type: `${inner.describe().type} or null`,
      shape: { kind: 'nullable', inner, nil: null },
    }),
  }
}

/** Makes a field optional: readers use `value` if the writer omits it. */
export function withFallback<T>(inner: Schema<T>, value: T): Schema<T> {
  return { ...inner, fallback: { value, isOmitted: false } }
}

/**
 * Like `withFallback`, but writers omit a trailing field that has the default value, so the encoding of messages that do not use
 * it is unchanged.
 */
export function withOmittedFallback<T>(
  inner: Schema<T>,
  value: NoInfer<T> & (null | boolean | number | string),
): Schema<T> {
  return { ...inner, fallback: { value, isOmitted: true } }
}

export interface OptionalSchema<T> extends Schema<T | undefined> {
  readonly isOptional: true
}

/** A field that writers may leave out, and that readers then see as undefined. Before a field that is sent, it is written as nil. */
export function optional<T>(inner: Schema<T>): OptionalSchema<T> {
  return {
    encode: (value) => (value === undefined ? null : inner.encode(value)),
    decode: (wire, path) => (wire === null ? undefined : inner.decode(wire, path)),
    describe: () => ({ ...nullable(inner).describe(), shape: { kind: 'nullable', inner, nil: undefined } }),
    fallback: { value: undefined, isOmitted: true },
    isOptional: true,
  }
}

/** An enum, encoded as the index of the name. Only append to `names`. */
export function oneOf<const N extends readonly string[]>(names: N): Schema<N[number]> {
  return {
    encode: (value) => names.indexOf(value),
    decode(wire, path) {
      const name = typeof wire === 'number' ? names[wire] : undefined
      if (name !== undefined) return name
      throw new SchemaError(
        path,
        `must be the index of one of ${names.join(', ')}, got ${describeWireValue(wire)}`,
      )
    },
    describe: () => ({ type: `one of ${names.join(', ')}`, shape: { kind: 'oneOf', names } }),
  }
}

/** Accepts any msgpack value unvalidated, for a field that another schema decodes later. */
export function wire(): Schema<Wire> {
  return {
    encode: (value) => value,
    decode: (value) => value as Wire,
    describe: () => ({ type: 'a message with a schema of its own' }),
  }
}

type FieldValues<F> = { readonly [K in keyof F]: F[K] extends Schema<infer T> ? T : never }
type OptionalNames<F> = { [K in keyof F]: F[K] extends { readonly isOptional: true } ? K : never }[keyof F]
type StructValue<F> = [OptionalNames<F>] extends [never]
  ? FieldValues<F>
  : FieldValues<Omit<F, OptionalNames<F>>> & Partial<FieldValues<Pick<F, OptionalNames<F>>>>

// biome-ignore lint/suspicious/noExplicitAny: only any is assignable both from and to every Schema<T> here.
type AnySchema = Schema<any>

/** Encoded as an array of the field values, in declaration order. */
export function struct<F extends Readonly<Record<string, AnySchema>>>(fields: F): Schema<StructValue<F>> {
  const names = Object.keys(fields)
  const schemas = Object.values(fields)
  const alwaysWritten = 1 + schemas.findLastIndex(({ fallback }) => fallback?.isOmitted !== true)
  return {
    encode(value) {
      const values = value as Record<string, unknown>
      let length = names.length
      while (length > alwaysWritten && values[names[length - 1]!] === schemas[length - 1]!.fallback!.value)
        length--
      const written = new Array<Wire>(length)
      for (let i = 0; i < length; i++) written[i] = schemas[i]!.encode(values[names[i]!])
      return written
    },
    decode(wire, path) {
      if (!Array.isArray(wire))
        throw new SchemaError(path, `must be a list of fields, got ${describeWireValue(wire)}`)
      const value: Record<string, unknown> = {}
      let i = 0
      try {
        for (; i < names.length; i++) {
          const field = schemas[i]!
          if (i < wire.length) value[names[i]!] = field.decode(wire[i], RELATIVE_PATH)
          else if (field.fallback !== undefined) value[names[i]!] = field.fallback.value
          else throw new SchemaError(RELATIVE_PATH, 'is missing')
        }
      } catch (thrown) {
        throw prependPath(`${path}.${names[i]}`, thrown)
      }
      return value as StructValue<F>
    },
    describe: () => ({
      type: 'struct',
      shape: { kind: 'struct', fields },
      fields: names.map((name, i) => ({ name, doc: schemas[i]!.describe() })),
    }),
  }
}

type UnionValue<V> = {
  [K in keyof V]: V[K] extends Schema<infer T> ? { readonly type: K } & T : never
}[keyof V]

/** A tagged union, written as [index of the variant, its struct]. Variants are only ever appended. */
export function union<V extends Readonly<Record<string, AnySchema>>>(variants: V): Schema<UnionValue<V>> {
  const names = Object.keys(variants)
  return {
    encode(value) {
      const tag = (value as { readonly type: string }).type
      const variant = variants[tag] ?? unreachable(tag as never)
      return [names.indexOf(tag), variant.encode(value)]
    },
    decode(wire, path) {
      const tag = Array.isArray(wire) && wire.length >= 2 ? wire[0] : undefined
      const name = typeof tag === 'number' ? names[tag] : undefined
      if (name === undefined)
        throw new SchemaError(
          path,
          `must be a variant of ${names.join(', ')}, got ${describeWireValue(wire)}`,
        )
      try {
        return {
          type: name,
          ...variants[name]!.decode((wire as unknown[])[1], RELATIVE_PATH),
        } as UnionValue<V>
      } catch (thrown) {
        throw prependPath(`${path}.${name}`, thrown)
      }
    },
    describe: () => ({
      type: 'union',
      fields: names.map((name) => ({ name, doc: variants[name]!.describe() })),
    }),
  }
}
