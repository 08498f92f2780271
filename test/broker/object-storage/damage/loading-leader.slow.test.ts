// Broker 2 is elected while its log is behind damaged objects.

import { describe, expect, it } from 'vitest'
import { storeKeys, storeOf } from '../backup/backups.ts'
import { checkUploadAfter, DamagedTopic, elect, OLD, startBehind, untilLeading } from './damaged-topic.ts'

describe('a leader that is behind the objects has the last copy', () => {
  it('it cannot repair everything -> it keeps its log until an operator gives up the records', async () => {
    const site = await startBehind()
    const { stage } = site
    site.remove(storeKeys(stage, site.topic.id))
    await elect(site)
    await stage.until(() => site.damage?.lost.length === 1)
    await stage.pass(3_000)
    expect(site.logOn(2)).toMatchObject({ localLogStartOffset: 0, logEndOffset: OLD.length })
    const { problems } = await stage.done(site.admin.cluster.health())
    expect(problems.find(({ code }) => code === 'leader-cannot-load')?.advice).toContain(
      'delete-records t --partition 0 --before 46`',
    )
    expect(await stage.done(site.admin.deleteRecords({ topic: 't', partition: 0, before: 46 }))).toEqual({
      logStartOffset: 46,
    })
    await untilLeading(site)
    await site.topic.send(['new'])
    await site.untilUploaded()
    expect(await site.storedValues()).toEqual(['new'])
  })

  it.each<[string, (site: DamagedTopic) => unknown]>([
    [
      'a data object and the manifests are missing',
      (site) => site.remove([site.keys('log')[1]!, ...site.keys('manifest')]),
    ],
    [
      'an object is corrupt, and the store forbids overwrites',
      (site) => {
        const bucket = storeOf(site.stage)
        site.corrupt(site.keys('log')[1]!)
        bucket.intercept = ({ operation, key }) =>
          operation === 'put' && key.includes('/logs/') && bucket.peek(key) !== null
            ? { outcome: 'denied' }
            : undefined
      },
    ],
  ])('%s -> it uploads the records before it empties its log', (_, lose) => checkUploadAfter(lose))
})

describe('an empty leader', () => {
  it.each(['manifest', 'index'] as const)(
    'each %s is missing -> rebuilt from the data objects, and it leads',
    async (kind) => {
      const site = await startBehind()
      site.stage.node(2).wipeDisk()
      site.remove(site.keys(kind))
      await elect(site)
      await untilLeading(site)
      await site.checkAndRepair()
      expect(await site.storedValues()).toEqual([...OLD, 'later'])
    },
  )

  it('the root is missing, and the objects end inside an aborted transaction -> its records stay aborted', async () => {
    const site = await DamagedTopic.start({ replicas: [3, 2], values: ['first'] })
    const { stage, topic } = site
    const work = stage.client.transaction(async (transaction) => {
      for (const value of OLD.slice(0, 20)) await transaction.send({ topic: 't', value })
      throw new Error('abort')
    })
    await stage.done(work.catch(() => {}))
    await stage.until(() => topic.image.remoteLog!.range.endOffset > 1)
    for (const id of [2, 3]) stage.node(id).kill()
    stage.node(2).wipeDisk()
    site.remove(site.keys('manifest'))
    await elect(site)
    await untilLeading(site)
    const { range } = topic.image.remoteLog!
    const { readers, damage } = stage.node(2).server!.broker!.remote
    const read = readers.reader.read(damage.readContextOf(site.logOn(2)).objects, range, {
      offset: 1,
      maxBytes: 1,
      atLeastOneBatch: true,
    })
    expect(range.endOffset).toBeLessThan(21)
    expect((await stage.done(Promise.resolve(read))).aborted).toMatchObject([
      { firstOffset: 1, lastOffset: 21 },
    ])
  })
})
