import { expect, it } from 'vitest'
import { type MetadataRecord, metadataBatchSchema } from '../../src/core/metadata/metadata-records.ts'
import { encodeWire } from '../../src/formats/protocol/wire/codec.ts'
import { METADATA_VERSION } from '../../src/model/metadata-format-changes.ts'
import { decodeMetadataBatch, downConvert } from '../../src/server/metadata-batch.ts'
import { CAUSE } from '../core/metadata/cluster-fixture.ts'

it('the metadata log for a client of a previous metadata version -> causes that it knows; for one of this release -> as it is', () => {
  const record: MetadataRecord = {
    type: 'broker-cordon-changed',
    brokerId: 1,
    cordoned: true,
    cause: { ...CAUSE, kind: 'leader-handed-over' },
  }
  const body = {
    startOffset: 1,
    endOffset: 2,
    fromOffset: 1,
    entries: [null, encodeWire(metadataBatchSchema, [record])],
  }
  const { entries, ...range } = downConvert(0, { body }).body
  expect(range).toEqual({ startOffset: 1, endOffset: 2, fromOffset: 1 })
  expect(entries[0]).toBe(null)
  const cause = { ...record.cause, kind: 'controlled-shutdown' }
  expect(decodeMetadataBatch(entries[1]!)).toEqual([{ ...record, cause }])
  expect(downConvert(METADATA_VERSION, { body }).body).toBe(body)
})
