import { describe, expect, it } from 'vitest'
import { mayBelongTo } from '../../../src/core/object-storage/listed-objects.ts'

const nameOf = (tag: string, kind = 'log'): string => `${'0'.repeat(20)}-${tag}0123456789.${kind}`
const MANIFEST = nameOf('5-v9-00000b', 'manifest')
const WRITERS = [
  { fromVersion: 4, writerId: 0xa },
  { fromVersion: 6, writerId: null },
  { fromVersion: 8, writerId: 0xb },
]

describe('the objects of a lost manifest', () => {
  it.each([
    ['of the leader that committed its version', '3-v5-00000a', 'object', true],
    ['of a leader that went on in another history', '3-v8-00000a', 'nothing', false],
    ['of another leader in the same epoch', '5-v9-00000c', 'nothing', false],
    ['of a later version', '5-v10-00000b', 'nothing', false],
    ['of a later epoch', '6-v7-123456', 'nothing', false],
    ['of a backup', '3-b-123456', 'nothing', false],
    ['of the backup that was restored', '1-b-123456', 'nothing', true],
    ['of an older release', '4-v7-123456', 'nothing', true],
    ['of a forgotten leader', '2-v3-123456', 'nothing', true],
    ['of a forgotten leader', '2-v3-123456', 'object', false],
    ['of a forgotten leader', '2-v3-123456', 'both', true],
  ])('%s (%s), and a takeover has listed %s -> %s', (_, tag, listed, expected) => {
    const kept = new Set({ object: [nameOf(tag)], both: [nameOf(tag), MANIFEST] }[listed])
    const remoteLog = { writers: WRITERS, restoredEpoch: 2 }
    expect(mayBelongTo({ name: MANIFEST, remoteLog, kept }, nameOf(tag))).toBe(expected)
  })
})
