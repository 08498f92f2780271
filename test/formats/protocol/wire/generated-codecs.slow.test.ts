import { readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { describe, expect, it } from 'vitest'
import { generateCodecs } from '../../../../scripts/codec-generator.ts'
import { type Random, seededRandom } from '../../../../src/base/random.ts'
import { integer, type Schema, SchemaError, type Wire } from '../../../../src/base/schema.ts'
import { hello } from '../../../../src/formats/protocol/hello.ts'
import { shareAcknowledge } from '../../../../src/formats/protocol/queues.ts'
import { API_BY_KEY } from '../../../../src/formats/protocol/wire/api-table.ts'
import { MsgpackReader, MsgpackWriter } from '../../../../src/formats/protocol/wire/body-codec.ts'
import { decodeWire, scanStructure } from '../../../../src/formats/protocol/wire/codec.ts'
import { encodeFrame } from '../../../../src/formats/protocol/wire/frame.ts'
import { CODEC_BY_SCHEMA, GeneratedCodecs } from '../../../../src/formats/protocol/wire/generated-codecs.ts'
import { pack } from '../../../../src/formats/protocol/wire/msgpack.ts'

const INTEGERS = [0, 5, 6, 7, 8, 15, 16, 31, 32, 52].flatMap((bits) => [
  2 ** bits - 1,
  2 ** bits,
  -(2 ** bits),
  -(2 ** bits) - 1,
])
const TEXTS = [
  ...[0, 1, 22, 31, 32, 64, 255, 256].flatMap((length) => ['a'.repeat(length), 'é'.repeat(length)]),
  `b${'a'.repeat(21)}`,
  `!${'a'.repeat(21)}`,
  'a🙂',
  '\ufeffa',
]
const ANY_VALUES: readonly Wire[] = [
  null,
  true,
  0.5,
  Number.NaN,
  2 ** 53,
  [],
  [[1], 'a'],
  Uint8Array.of(1),
  ...INTEGERS,
  ...TEXTS,
]
const HEADER = { kind: 1, apiKey: 143, apiVersion: 0, correlationId: 1, errorCode: 0 } as const

const BODIES = [...API_BY_KEY.values()]
  .flatMap((api) =>
    (['request', 'response'] as const).map((side) => [`${api.name} ${side}`, api[side]] as const),
  )
  .filter(([, schema]) => CODEC_BY_SCHEMA.has(schema))

function pick<T>(random: Random, values: readonly T[]): T {
  return values[random.u32() % values.length]!
}

/** What an older, current or newer peer may send. Each value is wrong with a chance of `faultPercent`. */
function randomWire(schema: Schema<unknown>, random: Random, faultPercent: number): Wire {
  const shape = schema.describe().shape!
  const isFaulty = random.u32() % 100 < faultPercent
  const nested = (inner: Schema<unknown>): Wire => randomWire(inner, random, faultPercent)
  if (isFaulty && pick(random, [true, false])) return pick(random, ANY_VALUES)
  switch (shape.kind) {
    case 'boolean':
      return pick(random, [true, false])
    case 'integer': {
      const { min, max } = shape
      return pick(
        random,
        isFaulty ? [min - 1, max + 1] : [min, max, ...INTEGERS.filter((n) => n > min && n < max)],
      )
    }
    case 'bytes':
      return new Uint8Array(isFaulty ? Math.min(shape.max + 1, 70_000) : Math.max(1, shape.min)).fill(7)
    case 'text':
      if (isFaulty) return pick(random, ['a'.repeat(shape.max + 1), pick(random, TEXTS)])
      return pick(
        random,
        TEXTS.filter((text) => text.length <= shape.max && shape.regex?.test(text) !== false),
      )
    case 'oneOf':
      return isFaulty ? shape.names.length : random.u32() % shape.names.length
    case 'nullable':
      return pick(random, [true, false]) ? null : nested(shape.inner)
    case 'list': {
      const length = isFaulty
        ? Math.min(shape.max + 1, 40)
        : Math.min(shape.max, pick(random, [0, 1, 1, 2, 3]))
      return Array.from({ length }, () => randomWire(shape.element, random, isFaulty ? 0 : faultPercent))
    }
    case 'struct': {
      const fields = Object.values(shape.fields)
      const required = 1 + fields.findLastIndex(({ fallback }) => fallback === undefined)
      const values = [...fields.map(nested), pick(random, ANY_VALUES), pick(random, ANY_VALUES)]
      return values.slice(
        0,
        isFaulty ? required - 1 : required + (random.u32() % (values.length - required + 1)),
      )
    }
  }
}

function orNull<T>(run: () => T): T | null {
  try {
    return run()
  } catch {
    return null
  }
}

const hex = (parts: readonly Uint8Array[]): string => Buffer.concat(parts).toString('hex')

describe('generated codecs', () => {
  it('the files -> what "npm run codecs" writes', async () => {
    for (const { url, source } of await generateCodecs()) expect(readFileSync(url, 'utf8')).toBe(source)
  })

  it.each(BODIES)(
    "%s: valid values -> the schema's bytes, which later messages leave alone",
    (_name, schema) => {
      const random = seededRandom(1)
      const codecs = new GeneratedCodecs()
      const frames = Array.from({ length: 150 }, () => ({
        ...HEADER,
        correlationId: random.u32(),
        body: schema.decode(randomWire(schema, random, 0), 'body'),
        throttleMs: pick(random, [0, 300]),
      }))
      const payload = [Uint8Array.of(1, 2)]
      expect(frames.map((frame) => codecs.encodeFrame(schema, frame, payload)!).map(hex)).toEqual(
        frames.map((frame) => hex(encodeFrame({ ...frame, body: schema.encode(frame.body) }, payload))),
      )
    },
  )

  it.each(BODIES)(
    "%s: older, newer, invalid and corrupt bodies -> the schema's verdict and value",
    (_name, schema) => {
      const codecs = new GeneratedCodecs()
      const counts = { accepted: 0, rejected: 0 }
      for (let seed = 0; seed < 400; seed++) {
        const random = seededRandom(seed)
        const bytes = Buffer.from(pack(randomWire(schema, random, pick(random, [0, 3, 15]))))
        if (seed % 3 === 0) bytes[random.u32() % bytes.length] = random.u32()
        if (orNull(() => scanStructure(bytes)) === null) continue
        const expected = orNull(() => decodeWire(schema, bytes))
        expect(isDeepStrictEqual(codecs.decodeBody(schema, bytes), expected), `seed ${seed}`).toBe(true)
        counts[expected === null ? 'rejected' : 'accepted']++
      }
      expect(Math.min(counts.accepted, counts.rejected)).toBeGreaterThan(20)
    },
  )

  it('a schema without one -> null', () => {
    expect(new GeneratedCodecs().decodeBody(hello.request, pack([]))).toBeNull()
  })

  it('an oversized body, one that throws halfway, then long lists -> errors, then the right bytes', () => {
    const codecs = new GeneratedCodecs()
    const schema = shareAcknowledge.response
    const encode = (errors: unknown[]) =>
      codecs.encodeFrame<unknown>(schema, { ...HEADER, body: { errors } })!
    expect(() => encode([{ code: 1, detail: 'a'.repeat(2 ** 22) }])).toThrow(/a header of/)
    expect(() => encode([null, undefined])).toThrow(TypeError)
    for (const length of [15, 16, 65_535, 65_536]) {
      const errors = Array<null>(length).fill(null)
      expect(hex(encode(errors))).toBe(hex(encodeFrame({ ...HEADER, body: [errors] })))
      const bytes = pack([errors])
      expect(codecs.decodeBody(schema, bytes)?.errors.length).toBe(
        orNull(() => decodeWire(schema, bytes))?.errors.length,
      )
    }
  })

  it.each(['integer', 'boolean', 'text', 'bytes'] as const)(
    'any value written as %s -> the bytes of pack',
    (method) => {
      const writer = new MsgpackWriter()
      for (const value of [...ANY_VALUES, undefined, -0, Number.POSITIVE_INFINITY, '\ud800']) {
        writer.begin(0)
        writer[method](value as never)
        expect(hex([writer.finish()])).toBe(hex([pack(value as Wire)]))
      }
    },
  )

  it.each([
    'cc01',
    'ceffffffff',
    'cf0000000000000001',
    'cf0020000000000001',
    'd0ff',
    'd1ff00',
    'd3ffffffffffffffff',
    'ca3f800000',
    'ca3fc00000',
    'cb8000000000000000',
  ])("the number %s of another msgpack library -> the schema's verdict and value", (encoded) => {
    const bytes = Buffer.from(encoded, 'hex')
    const value = orNull(() => new MsgpackReader().read(bytes, (reader) => reader.integer(-500, 2 ** 60)))
    expect(value).toBe(orNull(() => decodeWire(integer(-500, 2 ** 60), bytes)))
  })

  it('a cached text in a stricter field -> rejected', () => {
    const reader = new MsgpackReader()
    const read = (max: number, pattern?: RegExp): string =>
      reader.read(pack('a!'), () => reader.text(max, pattern))
    expect(read(2)).toBe('a!')
    expect(() => read(1)).toThrow(SchemaError)
    expect(() => read(2, /^\w+$/)).toThrow(SchemaError)
  })
})
