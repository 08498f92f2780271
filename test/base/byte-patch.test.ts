import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { applyPatch, createPatch, patchedLength } from '../../src/base/byte-patch.ts'

const bytesOf = (text: string): Uint8Array => Uint8Array.from(text, (one) => one.charCodeAt(0))

describe('a byte patch', () => {
  it('one replaced word -> the documented bytes', () => {
    const patch = createPatch(bytesOf('foobar'), bytesOf('foob!'), 3)!
    // The FNV-1a hash of "foobar" is 0xbf9cf968.
    expect(Buffer.from(patch).toString('hex')).toBe('05e8f2f3fc0b00040002000121')
    expect(createPatch(bytesOf('foobar'), bytesOf('foob!'), 2)).toBeNull()
  })

  it('any edits of repetitive bytes -> gives the target, and its size follows the edits', () => {
    const bytes = (maxLength: number) => fc.array(fc.nat(2), { maxLength, size: 'max' })
    const edits = fc.array(fc.tuple(fc.nat(600), fc.nat(6), bytes(6)), { maxLength: 5 })
    const property = fc.property(bytes(600), edits, (initial, splices) => {
      const edited = [...initial]
      for (const [at, count, inserted] of splices) edited.splice(at, count, ...inserted)
      const editCount = splices.reduce((sum, [, count, inserted]) => sum + count + inserted.length, 0)
      const [base, target] = [Uint8Array.from(initial), Uint8Array.from(edited)]
      const patch = createPatch(base, target, editCount)!
      expect(applyPatch(base, patch, target.length)).toEqual(target)
      expect(patchedLength(patch)).toBe(target.length)
      expect(patch.length).toBeLessThanOrEqual(16 + 6 * editCount)
    })
    fc.assert(property, { seed: 5, numRuns: 500 })
  })

  it('another base, a cut patch or a result beyond the limit -> refused', () => {
    const base = bytesOf('one two three')
    const patch = createPatch(base, bytesOf('one 2 three!'), 10)!
    expect(applyPatch(bytesOf('one two thre3'), patch, 100)).toBeNull()
    expect(applyPatch(base, patch, 11)).toBeNull()
    for (let length = 0; length < patch.length; length++)
      expect(applyPatch(base, patch.subarray(0, length), 100)).toBeNull()
  })
})
