// The checks that no mutant reaches, on histories that are written out.
import { describe, expect, it } from 'vitest'
import { toBase64Url } from '../../../src/base/bytes.ts'
import { encodeRecord } from '../../../src/core/groups/record-format.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { batchOf } from '../../formats/record/batches.ts'
import { TOPIC_ID } from '../invariants/fixtures.ts'
import { PartitionModel } from '../modelled/partition-model.ts'
import { checkCut, type LogCut } from './backup-invariants.ts'
import { CommittedLog, type ReadRecord } from './committed-log.ts'

interface Entry {
  readonly key: Uint8Array
  readonly value: Uint8Array | null
}

const entry = (key: number, value: number | null): Entry => ({
  key: Uint8Array.of(key),
  value: value === null ? null : Uint8Array.of(value),
})

function logOf(topic: string, entries: readonly Entry[], isCompacted = false): CommittedLog {
  const log = new CommittedLog(new PartitionModel({ topic, partition: 0, isCompacted }))
  for (const [baseOffset, { key, value }] of entries.entries()) {
    log.add(batchOf([{ key, value, timestampMs: 1, headers: [] }], { baseOffset }))
    log.model.addRecord({ id: '', key: toBase64Url(key), isTombstone: value === null }, null)
  }
  return log
}

const cutOf = (log: CommittedLog, highWatermark: number): LogCut => ({
  log,
  startOffset: 0,
  highWatermark,
  endOffset: highWatermark,
})

describe('checks of backups', () => {
  const entries = [entry(1, 1), entry(2, 1), entry(1, 2), entry(2, null), entry(1, 3)]
  const restore = (isCompacted: boolean, offsets: readonly number[], change: Partial<ReadRecord> = {}) => {
    const log = logOf('t', entries, isCompacted)
    const records = offsets.map((offset) => ({ ...log.records[offset]!, ...change }))
    return () => log.checkRestored('it', 'RESTORE', cutOf(log, 4), records)
  }

  it('restored log: a record is missing, repeated, changed or beyond the cut -> violation', () => {
    expect(restore(false, [0, 1, 2, 3])).not.toThrow()
    expect(restore(false, [1, 2, 3])).toThrow('lacks offset 0')
    expect(restore(false, [0, 1, 1, 2, 3])).toThrow('has offset 1')
    expect(restore(false, [0, 1, 2, 3, 4])).toThrow('has offset 4')
    expect(restore(false, [0, 1, 2, 3], { value: null })).toThrow('another record at offset 0')
  })

  it('restored compacted log: a key has another value than at the cut -> violation', () => {
    expect(restore(true, [2])).not.toThrow()
    expect(restore(true, [0, 3])).toThrow('lacks offset 2')
    expect(restore(true, [1, 2])).toThrow('lacks offset 3')
  })

  it('stored batch: another leader epoch, which its CRC does not cover -> violation', () => {
    const log = logOf('t', entries)
    const batch = batchOf([{ ...entries[0]!, timestampMs: 1, headers: [] }], { leaderEpoch: 9 })
    expect(() => log.checkBatch('it', 'SAME-BYTES', log.batches.get(0)!)).not.toThrow()
    expect(() => log.checkBatch('it', 'SAME-BYTES', batch)).toThrow('SAME-BYTES')
  })

  it('cut: a committed offset ahead of its data -> violation', () => {
    const value = { topicId: TOPIC_ID, offset: 3, leaderEpoch: 0, committedAtMs: 1 }
    const offsets = logOf(OFFSETS_TOPIC, [
      encodeRecord({ type: 'offset', groupId: 'g', topic: 't', partition: 0, value }),
    ])
    const cutAt = (offsetsEnd: number, dataEnd: number) => () =>
      checkCut('it', [cutOf(offsets, offsetsEnd), cutOf(logOf('t', entries), dataEnd)])
    expect(cutAt(1, 3)).not.toThrow()
    expect(cutAt(0, 2)).not.toThrow()
    expect(cutAt(1, 2)).toThrow('ends at 2, but has the committed offset 3')
  })
})
