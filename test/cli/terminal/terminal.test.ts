import { describe, expect, it } from 'vitest'
import { isBrokenPipe } from '../../../src/cli/terminal/terminal.ts'

describe('a write to stdout that fails', () => {
  it.each([
    ['EPIPE', false, true],
    ['EOF', false, true],
    ['EIO', true, true],
    ['EIO', false, false],
    ['ENOSPC', false, false],
    ['ENOSPC', true, false],
  ])('%s, on a terminal: %s -> the reader has gone: %s', (code, isTty, expected) => {
    expect(isBrokenPipe(code, isTty)).toBe(expected)
  })
})
