import { describe, expect, it } from 'vitest'
import { viewOf } from '../../../../src/base/bytes.ts'
import {
  BackupCatalog,
  DELETION_MARK_NAME,
  MANIFEST_NAME,
} from '../../../../src/io/object-storage/backups/backup-catalog.ts'
import {
  decodeBackupFile,
  encodeBackupFile,
  MANIFEST_FILE,
} from '../../../../src/io/object-storage/backups/backup-format.ts'
import { MemoryObjectStore } from '../../../../src/io/object-storage/store/memory-store.ts'
import type { BackupManifest } from '../../../../src/model/object-storage/backup-state.ts'
import { cpu } from '../../storage/fixtures.ts'

const [A, B] = ['A'.repeat(22), 'B'.repeat(22)]

function manifestOf(clusterId: string, backupId: string, metadataOffset = 1): BackupManifest {
  return {
    clusterId,
    backupId,
    cutAtMs: 0,
    metadataOffset,
    topicCount: 0,
    partitionCount: 0,
    sizeBytes: 0,
    contents: 'c',
  }
}

async function catalogWith(...manifests: BackupManifest[]) {
  const store = new MemoryObjectStore()
  store.bucket.pageSize = 2
  const catalog = new BackupCatalog(store, cpu)
  for (const manifest of manifests) {
    await store.put(`${manifest.clusterId}/backups/${manifest.backupId}/c`, Uint8Array.of(0))
    await catalog.write(manifest, MANIFEST_NAME, MANIFEST_FILE, manifest)
  }
  return { catalog, bucket: store.bucket }
}

describe('BackupCatalog', () => {
  it('several clusters, and a clock that went back -> the latest by metadata offset, once the cluster is known', async () => {
    const { catalog, bucket } = await catalogWith(
      manifestOf(A, '2', 5),
      manifestOf(A, '1', 9),
      manifestOf(B, '3'),
    )
    bucket.set(`${A}/backups/unfinished/c`, Uint8Array.of(0))
    await expect(catalog.find()).rejects.toThrow(`${A}, ${B}`)
    expect([await catalog.find({ clusterId: A }), await catalog.find({ backupId: '3' })]).toMatchObject([
      { backupId: '1' },
      { clusterId: B },
    ])
    await expect(catalog.find({ backupId: 'unfinished' })).rejects.toMatchObject({ code: 'BACKUP_NOT_FOUND' })
  })

  it('OBJ-26: the latest manifest is damaged -> an error instead of an older backup, which can still be named', async () => {
    const { catalog, bucket } = await catalogWith(manifestOf(A, '1', 1), manifestOf(A, '2', 2))
    bucket.flipBit(`${A}/backups/2/manifest`)
    await expect(catalog.find()).rejects.toMatchObject({ code: 'REMOTE_OBJECT_DAMAGED' })
    expect(await catalog.list()).toMatchObject({
      backups: [{ backupId: '1' }],
      unreadable: [{ backupId: '2' }],
    })
    expect((await catalog.find({ backupId: '1' })).backupId).toBe('1')
  })

  it('OBJ-12: pins before, during and after a deletion -> the deletion sees the first, and the others are refused', async () => {
    const manifest = manifestOf(A, '1')
    const { catalog } = await catalogWith(manifest)
    await catalog.pin(manifest, 'before')
    expect(await catalog.markForDeletion(manifest)).toEqual(['before'])
    await expect(catalog.pin(manifest, 'during')).rejects.toMatchObject({ code: 'BACKUP_NOT_FOUND' })
    expect([(await catalog.list()).backups, await catalog.readManifest(manifest)]).toEqual([[], manifest])
    for (const name of ['c', DELETION_MARK_NAME]) await catalog.delete(manifest, name)
    await expect(catalog.pin(manifest, 'after')).rejects.toMatchObject({ code: 'BACKUP_NOT_FOUND' })
    expect(await catalog.pins(manifest)).toEqual(['before'])
  })

  it('OBJ-20: a file is cut short or changed anywhere -> damaged; of a newer format -> unsupported', () => {
    const whole = encodeBackupFile(MANIFEST_FILE, manifestOf(A, '1'), cpu)
    const decode = (bytes: Uint8Array) => () => decodeBackupFile(MANIFEST_FILE, { key: 'k', bytes }, cpu)
    for (let at = 0; at < whole.length; at++)
      for (const bytes of [whole.subarray(0, at), whole.with(at, whole[at]! ^ 1)])
        expect(decode(bytes)).toThrow('checksum')
    const newer = whole.with(7, 2)
    viewOf(newer).setUint32(newer.length - 4, cpu.crc32c(newer.subarray(0, -4)))
    expect(decode(newer)).toThrow('It has format 2')
  })
})
