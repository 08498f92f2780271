import { expect, it } from 'vitest'
import { hasKnownBackup } from '../../../../src/core/metadata/cluster-image.ts'
import { applyBatch } from '../../../../src/core/metadata/image-apply.ts'
import {
  imageOfRecords,
  recordsOfImage,
  snapshotRecordSchema,
} from '../../../../src/core/metadata/image-snapshot.ts'
import type { MetadataRecord } from '../../../../src/core/metadata/metadata-records.ts'
import { clusterOf, TOPIC, withTopic } from '../cluster-fixture.ts'

it('a snapshot with a remote log and 1,001 removed backups -> the same image, which knows the last 1,000', () => {
  const before = withTopic(clusterOf([1]), [{ replicas: [1] }, { replicas: [1] }])
  const range = { manifest: 'm', startOffset: 3, endOffset: 9, sizeBytes: 70, objectCount: 1, lastEpoch: 0 }
  const records: MetadataRecord[] = [
    {
      type: 'remote-log-changed',
      topicId: TOPIC,
      partition: 1,
      remoteLog: { version: 1, range, source: null },
    },
    { type: 'object-store-changed', storeId: 's' },
    { type: 'producer-id-base-raised', base: 40 },
    ...Array.from({ length: 1_001 }, (_, i) => ({ type: 'backup-removed', backupId: `b${i}` }) as const),
  ]
  const image = applyBatch(before, records, before.metadataOffset + 1)
  const stored = [...recordsOfImage(image)].map((record) => snapshotRecordSchema.encode(record))
  const loaded = imageOfRecords(stored.map((wire) => snapshotRecordSchema.decode(wire, 'record')))
  expect(loaded).toEqual(image)
  expect(loaded).toMatchObject({ objectStoreId: 's', producerIdBase: 40 })
  expect(['b0', 'b1', 'b1000'].map((id) => hasKnownBackup(loaded, id))).toEqual([false, true, true])
})
