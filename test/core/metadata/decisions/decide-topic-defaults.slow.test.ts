// A change of a default at its limit of partitions.
import { describe, expect, it } from 'vitest'
import { metadataBatchSchema } from '../../../../src/core/metadata/metadata-records.ts'
import { ENTRY_ABSOLUTE_MAX_BYTES } from '../../../../src/core/raft/messages.ts'
import { encodeWire } from '../../../../src/formats/protocol/wire/codec.ts'
import { PARTITIONS_PER_DEFAULT_CHANGE_MAX } from '../../../../src/model/limits.ts'
import { id128, withTopic } from '../cluster-fixture.ts'
import { ALL, altering, brokers, OTHER } from './topic-defaults-fixtures.ts'

describe('dynamic topic defaults', () => {
  it('as many partitions as the limit allows -> one Raft entry; one more -> refused with the way around', () => {
    const half = Array.from({ length: PARTITIONS_PER_DEFAULT_CHANGE_MAX / 2 }, () => ALL)
    const full = withTopic(withTopic(brokers, half), half, OTHER)
    const { records } = altering(full, { 'min.insync.replicas': '3' })
    expect(records).toHaveLength(PARTITIONS_PER_DEFAULT_CHANGE_MAX + 1)
    expect(encodeWire(metadataBatchSchema, records).length).toBeLessThan(0.8 * ENTRY_ABSOLUTE_MAX_BYTES)
    const over = withTopic(full, [ALL], id128('third'))
    expect(() => altering(over, { 'min.insync.replicas': '3' })).toThrow(/on the largest topics first/)
    expect(altering(over, { 'log.retention.ms': '5' }).records).toHaveLength(1)
  })
})
