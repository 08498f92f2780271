import { Readable } from 'node:stream'
import { describe, expect, it } from 'vitest'
import { withLineEndWarning } from '../../../src/cli/records/line-ends.ts'

describe('withLineEndWarning', () => {
  it.each([
    [['a\r\n', 'b\r\n'], ['--strip-cr']],
    [['a\n', 'b\r', '', '\n'], ['--strip-cr']],
    [['a\rb\r'], ['--delimiter']],
    [['a\rb\n', 'c\r'], []],
  ])('the chunks %j -> unchanged, with warnings that name %j', async (texts, options) => {
    const warnings: string[] = []
    const passed: string[] = []
    const input = Readable.from(texts.map((text) => Buffer.from(text)))
    for await (const chunk of withLineEndWarning(input, (text) => warnings.push(text)))
      passed.push(Buffer.from(chunk).toString())
    expect(passed).toEqual(texts)
    expect(warnings).toEqual(options.map((option) => expect.stringContaining(option)))
  })
})
