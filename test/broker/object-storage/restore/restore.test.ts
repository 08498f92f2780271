import { describe, expect, it } from 'vitest'
import { failure } from '../../../support/promises.ts'
import {
  backedUp,
  backUp,
  blockCopies,
  bucketOf,
  dataKeysOf,
  imageOf,
  OLD,
  readTopic,
  restartAll,
  restoreOn,
  startSite,
} from './site.ts'

describe('the restore of a cluster', () => {
  it('OBJ-11, OBJ-12: both clusters collect garbage in one bucket -> the history is readable throughout', async () => {
    const { old, backupId, plain } = await backedUp()
    const site = await startSite({ url: OLD, after: old })
    await backUp(site)
    blockCopies(site, OLD)
    const { restoreId, status } = await restoreOn(site, { from: OLD, download: false }, 'usable')
    expect(status).toBe('copying')
    await expect(backUp(site)).rejects.toMatchObject(failure('BACKUP_FAILED', 'restored'))
    await old.done(old.admin.deleteTopic('plain'))
    await expect(old.done(old.admin.backups.delete(backupId))).rejects.toMatchObject(
      failure('BACKUP_FAILED', restoreId),
    )
    for (const stage of [old, site]) await stage.pass(5_000)
    expect(await readTopic(site, 'plain')).toEqual(plain)
    expect(dataKeysOf(site, 'plain')).toHaveLength(1)

    bucketOf(site, OLD).heal()
    await site.done(site.admin.restores.wait(restoreId))
    await old.done(old.admin.backups.delete(backupId))
    await old.until(() => bucketOf(old, OLD).keys(`${imageOf(old).clusterId}/logs/`).length === 0)
    await restartAll(site)
    await site.pass(5_000)
    expect(await readTopic(site, 'plain')).toEqual(plain)
  })
})
