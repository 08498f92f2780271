// Broker 2 is elected while its log is behind damaged objects.

import { describe, expect, it } from 'vitest'
import type { VirtualTopic } from '../../../support/stage.ts'
import { storeKeys, storeOf } from '../backup/backups.ts'
import {
  checkAndRepair,
  checkUploadAfter,
  corruptObject,
  damageOf,
  elect,
  keysOf,
  logOn,
  OLD,
  removeObjects,
  startBehind,
  startTiered,
  storedValues,
  untilLeading,
  untilUploaded,
} from './damaged-topic.ts'

describe('a leader that is behind the objects has the last copy', () => {
  it('it cannot repair everything -> it keeps its log until an operator gives up the records', async () => {
    const topic = await startBehind()
    const { stage } = topic
    removeObjects(stage, storeKeys(stage, topic.id))
    await elect(topic)
    await stage.until(() => damageOf(topic)?.lost.length === 1)
    await stage.pass(3_000)
    expect(logOn(topic, 2)).toMatchObject({ localLogStartOffset: 0, logEndOffset: OLD.length })
    const { problems } = await stage.done(stage.admin.cluster.health())
    expect(problems.find(({ code }) => code === 'leader-cannot-load')?.advice).toContain(
      'delete-records t --partition 0 --before 46`',
    )
    expect(await stage.done(stage.admin.deleteRecords({ topic: 't', partition: 0, before: 46 }))).toEqual({
      logStartOffset: 46,
    })
    await untilLeading(topic)
    await topic.send(['new'])
    await untilUploaded(topic)
    expect(await storedValues(topic)).toEqual(['new'])
  })

  it.each<[string, (topic: VirtualTopic) => unknown]>([
    [
      'a data object and the manifests are missing',
      (topic) => removeObjects(topic.stage, [keysOf(topic, 'log')[1]!, ...keysOf(topic, 'manifest')]),
    ],
    [
      'an object is corrupt, and the store forbids overwrites',
      (topic) => {
        const bucket = storeOf(topic.stage)
        corruptObject(topic.stage, keysOf(topic, 'log')[1]!)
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
      const topic = await startBehind()
      topic.stage.node(2).wipeDisk()
      removeObjects(topic.stage, keysOf(topic, kind))
      await elect(topic)
      await untilLeading(topic)
      await checkAndRepair(topic)
      expect(await storedValues(topic)).toEqual([...OLD, 'later'])
    },
  )

  it('the root is missing, and the objects end inside an aborted transaction -> its records stay aborted', async () => {
    const topic = await startTiered({ replicas: [3, 2], values: ['first'] })
    const { stage } = topic
    const work = stage.client.transaction(async (transaction) => {
      for (const value of OLD.slice(0, 20)) await transaction.send({ topic: 't', value })
      throw new Error('abort')
    })
    await stage.done(work.catch(() => {}))
    await stage.until(() => topic.image.remoteLog!.range.endOffset > 1)
    for (const id of [2, 3]) stage.node(id).kill()
    stage.node(2).wipeDisk()
    removeObjects(stage, keysOf(topic, 'manifest'))
    await elect(topic)
    await untilLeading(topic)
    const { range } = topic.image.remoteLog!
    const { readers, damage } = stage.node(2).server!.broker!.remote
    const read = readers.reader.read(damage.readContextOf(logOn(topic, 2)).objects, range, {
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
