import { describe, expect, it } from 'vitest'
import { printable } from '../../src/base/display.ts'

describe('printable', () => {
  it.each([
    ['příliš\n\tžluťoučký \u{1f30a}\u00a0', 'příliš\n\tžluťoučký \u{1f30a}\u00a0'],
    ['a\u001b[2Jb\r', 'a\\u001b[2Jb\\u000d'],
    ['a\u007f\u0080\u009b2J\u009fb', 'a\\u007f\\u0080\\u009b2J\\u009fb'],
  ])('%j -> %j', (text, expected) => {
    expect(printable(text)).toBe(expected)
  })
})
