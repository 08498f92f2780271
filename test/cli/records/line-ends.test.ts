import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { expect, it } from 'vitest'
import { withLfLineEnds } from '../../../src/cli/records/input-text.ts'

const convert = (chunks: readonly string[], delimiter: string): Promise<string> =>
  text(withLfLineEnds(Readable.from(chunks.map((chunk) => Buffer.from(chunk))), Buffer.from(delimiter)))

it.each([
  [['a\r\n', 'b\r\n'], '\n', 'a\nb\n'],
  [['a\r', '', '\n', '\r', '\r\n'], '\n', 'a\n\r\n'],
  [['a\rb\n', 'c\r'], '\n', 'a\rb\nc\r'],
  [['a\r\n\r\nb'], '\n\n', 'a\n\nb'],
  [['a\r\nb\r\n'], '\r\n', 'a\r\nb\r\n'],
  [['a\r\nb\0'], '\0', 'a\r\nb\0'],
  [['a\rb\r'], '\r', 'a\rb\r'],
])('line ends: the chunks %j with the delimiter %j -> %j', async (chunks, delimiter, expected) => {
  expect(await convert(chunks, delimiter)).toBe(expected)
})

it('line ends: CR alone -> refused, because all lines would become one record', async () => {
  await expect(convert(['', 'a\rb\r'], '\n')).rejects.toThrow("--delimiter '\\r'")
})
