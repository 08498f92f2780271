import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { type JsonValue, jsonValues } from '../../../src/cli/records/json-input.ts'

async function valuesOf(text: string, chunkBytes: number, valueMaxBytes = 100_000): Promise<JsonValue[]> {
  const bytes = Buffer.from(text)
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes)
  }
  const values: JsonValue[] = []
  for await (const some of jsonValues(chunks(), valueMaxBytes)) values.push(...some)
  return values
}

function shown({ line, element, bytes, problem }: JsonValue): string {
  const text = bytes === null ? (problem ?? 'too long') : Buffer.from(bytes).toString()
  return `${line}${element === undefined ? '' : `#${element}`} ${text}`
}

describe('jsonValues', () => {
  it('any records, in any layout and in chunks of any size -> exactly these records', async () => {
    const text = fc.string({ unit: fc.constantFrom(...'"\\[]{},: \nž'.split('')) })
    const record = fc.record({
      value: text,
      headers: fc.array(fc.record({ key: text, value: text }), { maxLength: 2 }),
    })
    const lines = (records: readonly unknown[], end: string): string =>
      records.map((one) => JSON.stringify(one)).join(end)
    const layouts: readonly ((records: readonly unknown[]) => string)[] = [
      (records) => lines(records, '\n'),
      (records) => JSON.stringify(records),
      (records) => `\n${JSON.stringify(records, null, 2).replaceAll('\n', '\r\n')}\r\n`,
      (records) => `[\n${lines(records, ',\n')}\n]\n`,
      (records) => records.map((one) => JSON.stringify(one, null, '\t')).join('\n'),
      (records) => records.map((one) => JSON.stringify([one])).join(''),
      (records) => `${lines(records.slice(0, 1), '')}\n${JSON.stringify(records.slice(1), null, 1)}`,
    ]
    await fc.assert(
      fc.asyncProperty(
        fc.array(record, { maxLength: 5 }),
        fc.integer({ min: 1, max: 80 }),
        async (records, chunkBytes) => {
          for (const layout of layouts) {
            const values = await valuesOf(layout(records), chunkBytes)
            expect(values.map(({ bytes }) => JSON.parse(Buffer.from(bytes!).toString()))).toEqual(records)
          }
        },
      ),
      { seed: 1 },
    )
  })

  it.each([
    ['a JSON line that was cut off', '{"a":1}\n{"a":[\n{"a":3}', ['1 {"a":1}', '2 {"a":[', '3 {"a":3}']],
    ['a line of a log', '[INFO] hello\n{"a":1}', ['1 [INFO] hello', '2 {"a":1}']],
    ['an array inside of an object', '{"all":[\n{"a":1}\n]}', ['1 {"all":[\n{"a":1}\n]}']],
    ['elements that are no objects', '[\n1,"a,]",\n[2]]', ['2#1 1', '2#2 "a,]"', '3#3 [2]']],
    ['an element above the limit', `[{"a":"${'x'.repeat(40)}"},{}]`, ['1#1 too long', '1#2 {}']],
    [
      'an array above the limit',
      `[${'{}, '.repeat(20)}{}]`,
      Array.from({ length: 21 }, (_, i) => `1#${i + 1} {}`),
    ],
    [
      'an array without its end',
      '[{},\n',
      ['1#1 {}', expect.stringMatching(/^2 the input ends before the \]/)],
    ],
    [
      'an element without its end',
      '[{},\n{"a":[{}]',
      ['1#1 {}', expect.stringMatching(/^2#2 .*before this record is closed/)],
    ],
    ['a string without its end', '[{"a":"b},\n{}]', [expect.stringMatching(/^1#1 .*string is not closed/)]],
    ['a brace too many', '[{}},\n{}]', ['1#1 {}', expect.stringMatching(/^1#2 .*closes nothing/)]],
  ])(
    '%s -> no part of a record is taken for a record, and nothing is dropped silently',
    async (_name, text, expected) => {
      for (const chunkBytes of [1, 1_000])
        expect((await valuesOf(text, chunkBytes, 30)).map(shown)).toEqual(expected)
    },
  )
})
