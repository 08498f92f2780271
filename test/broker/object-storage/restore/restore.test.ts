import { describe, expect, it } from 'vitest'
import { backedUp, blockCopies, error } from './restore-stage.ts'
import { OLD, Site } from './site.ts'

describe('the restore of a cluster', () => {
  it('OBJ-11, OBJ-12: both clusters collect garbage in one bucket -> the history is readable throughout', async () => {
    const { old, backupId, plain } = await backedUp()
    const site = await Site.start({ url: OLD, after: old })
    await site.backUp()
    blockCopies(site, OLD)
    const { restoreId, status } = await site.restore({ from: OLD, download: false }, 'usable')
    expect(status).toBe('copying')
    await expect(site.backUp()).rejects.toMatchObject(error('BACKUP_FAILED', 'restored'))
    await old.done(old.admin.deleteTopic('plain'))
    await expect(old.done(old.admin.backups.delete(backupId))).rejects.toMatchObject(
      error('BACKUP_FAILED', restoreId),
    )
    for (const { virtual } of [old, site]) await virtual.pass(5_000)
    expect(await site.read('plain')).toEqual(plain)
    expect(site.dataKeys('plain')).toHaveLength(1)

    site.bucket(OLD).heal()
    await site.done(site.admin.restores.wait(restoreId))
    await old.done(old.admin.backups.delete(backupId))
    await old.virtual.until(() => old.bucket(OLD).keys(`${old.image.clusterId}/logs/`).length === 0)
    await site.restartAll()
    await site.virtual.pass(5_000)
    expect(await site.read('plain')).toEqual(plain)
  })
})
