import { describe, expect, it } from 'vitest'
import {
  type ClusterImage,
  EMPTY_IMAGE,
  type TopicImage,
} from '../../../../src/core/metadata/cluster-image.ts'
import { applyRemoteStorageRecord } from '../../../../src/core/metadata/image-draft.ts'
import { decideBackupChange } from '../../../../src/core/metadata/object-storage/decide-backup.ts'
import {
  BACKUPS_MAX,
  type BackupChange,
  type BackupManifest,
} from '../../../../src/model/object-storage/backup-state.ts'

const BEGIN = { type: 'begin', isScheduled: false, isFull: false, startedAtMs: 0 } as const
const progress = {
  partitionCount: 1,
  finishedPartitionCount: 0,
  uploadedBytes: 0,
  problem: null,
  pausesCompaction: true,
  checkpoint: null,
}
const seal = (contents: string): BackupChange => ({
  type: 'seal',
  progress,
  manifest: { contents } as BackupManifest,
})

function controller(initial: Partial<ClusterImage> = {}) {
  let image = { ...EMPTY_IMAGE, ...initial }
  return (change: BackupChange, backupId = '1-a') => {
    const context = { image, nextOffset: 1, observerId: 1, wallMs: 0, nodesBelowVersion: () => [] }
    const { records, response } = decideBackupChange(context, { backupId, change })
    for (const record of records)
      if (record.type === 'backup-changed' || record.type === 'backup-removed')
        image = { ...image, ...applyRemoteStorageRecord(image, record) }
    return image.backups.get(response.backupId)
  }
}

describe('decideBackupChange', () => {
  it('a request is repeated later, or another backup is running -> no second backup', () => {
    const change = controller()
    change(BEGIN)
    expect(change(BEGIN, '2-b')?.backupId).toBe('1-a')
    change({ type: 'fail', progress })
    expect([change(BEGIN, '3-a')?.backupId, change(BEGIN, '3-b')?.backupId]).toEqual(['1-a', '3-b'])
  })

  it('OBJ-26: two brokers run one backup -> it is not complete without a manifest, and the first manifest stays', () => {
    const change = controller()
    change(BEGIN)
    expect(change({ type: 'complete' })?.status).toBe('running')
    const sealed = change(seal('first'))
    for (const late of [
      seal('second'),
      { type: 'fail', progress },
      { type: 'progress', progress },
      { type: 'remove' },
    ] as const)
      expect(change(late)).toBe(sealed)
    change({ type: 'delete' })
    expect(change({ type: 'complete' })).toMatchObject({
      status: 'deleting',
      manifest: { contents: 'first' },
    })
    expect([change({ type: 'remove' }), change(seal('third'))]).toEqual([undefined, undefined])
  })

  it.each([seal('c'), { type: 'fail', progress }, { type: 'delete' }] as const)(
    '$type -> compaction goes on',
    (end) => {
      const change = controller()
      change(BEGIN)
      expect(
        [change({ type: 'progress', progress }), change(end)].map((each) => each?.progress.pausesCompaction),
      ).toEqual([true, false])
    },
  )

  it('a topic is being restored, or there are too many backups -> refused', () => {
    const topic = { name: 't', partitions: [{ remoteLog: { source: {} } }] } as unknown as TopicImage
    expect(() => controller({ topics: new Map([['id', topic]]) })(BEGIN)).toThrow('t is still being restored')
    const complete = { ...controller()(BEGIN, '0-z')!, status: 'complete' } as const
    const backups = new Map(Array.from({ length: BACKUPS_MAX }, (_, i) => [`${i}`, complete]))
    expect(() => controller({ backups })(BEGIN)).toThrow('vltava backup delete')
  })
})
