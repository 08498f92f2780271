// Seeded messages for every version of every API.
import fc from 'fast-check'
import { toBase64Url } from '../../../../src/base/bytes.ts'
import { Encoder } from '../../../../src/formats/kafka-wire/codec/encode.ts'
import { type Field, isInVersion, type KafkaApi } from '../../../../src/formats/kafka-wire/codec/schema.ts'
import { KAFKA_APIS } from '../api-table.ts'

export type Message = Record<string, unknown>
export type Direction = 'request' | 'response'

export interface ApiVersion {
  readonly api: KafkaApi
  readonly version: number
  readonly title: string
}

export const ALL_VERSIONS: readonly ApiVersion[] = [...KAFKA_APIS.values()].flatMap((api) =>
  Array.from({ length: api.maxVersion - api.minVersion + 1 }, (_, i) => api.minVersion + i).map(
    (version) => ({ api, version, title: `${api.name} v${version}` }),
  ),
)

/**
 * `plain` is for clients that interpret a message while they code it: it has nothing empty, null or negative, no error, no
 * record and no tagged field.
 */
export type Variety = 'all' | 'plain'

/** A message has exactly the fields of its version, in the order of the wire. */
export function samplesOf(
  { api, version }: ApiVersion,
  direction: Direction,
  variety: Variety,
  count: number,
): Message[] {
  const seed = 100 * api.key + version
  return fc.sample(valuesOf(api[direction], version, variety), {
    seed,
    numRuns: count,
    unbiased: variety === 'plain',
  }) as Message[]
}

function valuesOf(field: Field, version: number, variety: Variety): fc.Arbitrary<unknown> {
  const present = presentValuesOf(field, version, variety)
  return variety === 'all' && version >= field.nullableSince ? fc.option(present) : present
}

function presentValuesOf(field: Field, version: number, variety: Variety): fc.Arbitrary<unknown> {
  const isPlain = variety === 'plain'
  const minLength = isPlain ? 1 : 0
  const signed = (bits: number): fc.Arbitrary<number> =>
    fc.integer({ min: isPlain ? 1 : -(2 ** bits), max: 2 ** bits - 1 })
  switch (field.kind) {
    case 'bool':
      return fc.boolean()
    case 'int8':
      return signed(7)
    case 'int16':
      return isPlain && /errorCode$/i.test(field.name) ? fc.constant(0) : signed(15)
    case 'uint16':
      return fc.nat(0xffff)
    case 'int32':
      return signed(31)
    case 'int64':
      return isPlain ? fc.maxSafeNat() : fc.maxSafeInteger()
    case 'float64':
      // Java's reader of JSON takes no whole number here.
      return signed(31).map((whole) => whole + 0.1)
    case 'uuid':
      return fc.uint8Array({ minLength: 16, maxLength: 16 }).map(toBase64Url)
    case 'string':
      return fc.string({
        minLength,
        maxLength: 5,
        unit: fc.constantFrom('a', 'b', 'c', 'ž', '🌊', 'long'.repeat(32)),
      })
    case 'bytes':
      return fc.uint8Array({ minLength })
    case 'records':
      return fc.uint8Array({ maxLength: isPlain ? 0 : 10 })
    case 'array':
      return fc.array(valuesOf(field.item!, version, variety), { minLength, maxLength: 2 })
    case 'struct': {
      const members = [...field.plain, ...(isPlain ? [] : field.tagged)].filter((member) =>
        isInVersion(member, version),
      )
      return fc.record(
        Object.fromEntries(members.map((member) => [member.name, valuesOf(member, version, variety)])),
        { noNullPrototype: true },
      )
    }
  }
}

export function bodyOf({ api, version }: ApiVersion, direction: Direction, message: Message): Buffer {
  return Buffer.concat(
    new Encoder().write(api[direction], message, version, version >= api.flexibleFrom).finish(),
  )
}

/** The message in the types and names of another implementation. */
export function translated(
  field: Field,
  value: unknown,
  leafOf: (field: Field, value: unknown) => unknown,
  namesOf: (name: string) => readonly string[] = (name) => [name],
): unknown {
  if (value === null) return null
  if (field.item !== null)
    return (value as unknown[]).map((item) => translated(field.item!, item, leafOf, namesOf))
  if (field.kind !== 'struct') return leafOf(field, value)
  const message = value as Message
  return Object.fromEntries(
    [...field.plain, ...field.tagged]
      .filter(({ name }) => name in message)
      .flatMap((member) => {
        const inner = translated(member, message[member.name], leafOf, namesOf)
        return namesOf(member.name).map((name) => [name, inner])
      }),
  )
}

/** The values of a message without their names, which differ between implementations. */
export function leavesOf(value: unknown): string[] {
  if (value instanceof Uint8Array) return value.length === 0 ? [] : [Buffer.from(value).toString('hex')]
  if (value === null || value === undefined) return []
  return typeof value === 'object' ? Object.values(value).flatMap(leavesOf) : [`${value as string}`]
}
