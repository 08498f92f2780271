import { expect, it } from 'vitest'
import { letter, sendAll } from '../../../client/dead-letters/letters.ts'
import { failure } from '../../../support/promises.ts'
import type { Stage } from '../../../support/stage.ts'
import {
  backUp,
  bucketOf,
  dataKeysOf,
  imageOf,
  OLD,
  readTopic,
  restartAll,
  restoreOn,
  startSite,
  topicOf,
} from './site.ts'

const INDEXED = { 'key.index': 'true' }
const journal = (site: Stage) => bucketOf(site, OLD).keys(`${imageOf(site).clusterId}/erasures/`)

async function withKeys(
  keys: readonly string[],
  { nodes = 1, configs = INDEXED as Record<string, string> } = {},
) {
  const site = await startSite({ url: OLD, nodes })
  await site.done(site.admin.createTopic({ name: 't', partitions: 2, configs }))
  for (const key of keys) await site.done(topicOf(site, 't').send(key, { key }))
  const present = async (name: string) => {
    const values = await site.done(Promise.all(keys.map((key) => topicOf(site, name).get(key))))
    return values.flatMap((record) => record?.value ?? [])
  }
  return { site, present }
}

it('more erasures than one object holds, and a restore in place under a new name -> erased on all replicas, for good', async () => {
  const keys = Array.from({ length: 40 }, (_, i) => `user-${i}`)
  const { site, present } = await withKeys(keys, { nodes: 3 })
  await backUp(site)
  await site.done(Promise.all(keys.slice(1).map((key) => topicOf(site, 't').erase(key))))
  await restoreOn(site, { topic: 't', as: 'copy', download: false })
  expect(await present('copy')).toEqual(['user-0'])
  await site.until(() => dataKeysOf(site, 'copy').length === 0)
  await restartAll(site)
  for (const node of site.nodes) node.currentIncarnation!.clock.jumpWall(86_400_000)
  await site.pass(31_000)
  expect(await site.done(topicOf(site, 'copy').erasureStatus('user-1'))).toMatchObject({ complete: true })
  expect((await readTopic(site, 'copy')).map(({ value }) => value)).toEqual(['user-0'])
})

it('erasures between two backups, and in an earlier restore -> each backup gets those that it lacks', async () => {
  const { site, present } = await withKeys(['ada', 'bob', 'cy'])
  const restore = async (backupId: string) => {
    await site.done(site.admin.deleteTopic('t'))
    await restoreOn(site, { topic: 't', backupId })
    return await present('t')
  }
  const first = await backUp(site)
  await site.done(topicOf(site, 't').erase('ada'))
  await site.done(topicOf(site, 't').send('ada again', { key: 'ada' }))
  await site.pass(2_000)
  const second = await backUp(site)
  expect(await restore(second)).toEqual(['ada again', 'bob', 'cy'])
  await site.done(topicOf(site, 't').erase('bob'))
  expect(await restore(first)).toEqual(['cy'])

  // The second backup has noted the erasure before it too.
  expect(journal(site)).toHaveLength(3)
  await site.done(site.admin.backups.delete(first))
  await site.until(() => journal(site).length === 2)
  expect(await restore(second)).toEqual(['ada again', 'cy'])
  await site.done(site.admin.backups.delete(second))
  await site.until(() => journal(site).length === 0)
})

it('an erasure that the backup has is retried, also in a restored topic -> later records and timers stay', async () => {
  const { site, present } = await withKeys(['ada'])
  const erase = () => site.done(topicOf(site, 't').erase('ada', { id: 'once' }))
  await erase()
  await site.done(topicOf(site, 't').send('new', { key: 'ada' }))
  await site.done(topicOf(site, 't').send('later', { key: 'ada', delay: '1d', timerId: 'reminder' }))
  await backUp(site)
  for (let round = 0; round < 2; round++) {
    expect(await erase()).toMatchObject({ duplicate: true })
    await site.done(site.admin.deleteTopic('t'))
    await restoreOn(site, { topic: 't' })
    expect(await present('t')).toEqual(['new'])
    expect((await site.done(topicOf(site, 't').listTimers())).timers).toMatchObject([{ timerId: 'reminder' }])
  }
})

it('erasures in a restore of a restore, and in an unrelated topic of its name -> only the first is repeated', async () => {
  const { site, present } = await withKeys(['ada', 'bob'])
  const origins = () => bucketOf(site, OLD).keys(`${imageOf(site).clusterId}/topic-origins/`)
  const first = await backUp(site)
  await restoreOn(site, { topic: 't', as: 'v2' })
  await site.pass(2_000)
  const second = await backUp(site)
  await restoreOn(site, { topic: 'v2', as: 'v3' })
  await site.done(topicOf(site, 'v3').erase('ada'))
  for (const name of ['t', 'v2', 'v3']) await site.done(site.admin.deleteTopic(name))
  await site.done(site.admin.createTopic({ name: 'v2', partitions: 2, configs: INDEXED }))
  await site.done(topicOf(site, 'v2').erase('bob'))
  await site.done(site.admin.backups.delete(second))
  await site.pass(120_000)
  await restoreOn(site, { topic: 't', backupId: first })
  expect(await present('t')).toEqual(['bob'])

  await site.done(site.admin.deleteTopic('t'))
  await site.done(site.admin.backups.delete(first))
  await site.until(() => origins().length === 0)
})

it('the store is down -> only an erasure after a backup fails, and a restore is refused until it is repeated', async () => {
  const { site, present } = await withKeys(['ada', 'bob', 'cy'])
  const failJournal = () => {
    bucketOf(site, OLD).intercept = ({ key }) =>
      key.includes('/erasures/') ? { outcome: 'down' } : undefined
  }
  failJournal()
  await site.done(topicOf(site, 't').erase('ada'))
  bucketOf(site, OLD).heal()
  await backUp(site)
  failJournal()
  await expect(site.done(topicOf(site, 't').erase('bob', { id: 'once' }))).rejects.toThrow(
    'a restore would bring it back',
  )
  bucketOf(site, OLD).heal()
  await expect(restoreOn(site, { topic: 't', as: 'copy' })).rejects.toMatchObject(
    failure('RESTORE_REFUSED', 'no note of that erasure'),
  )
  await site.done(topicOf(site, 't').erase('bob', { id: 'once' }))
  await restoreOn(site, { topic: 't', as: 'copy' })
  expect(await present('copy')).toEqual(['cy'])
})

it.each(['dlq.t.billing', 'failed'])(
  '%s has a dead letter whose key is erased after the backup -> refused',
  async (name) => {
    const { site } = await withKeys(['ada', 'bob'])
    await site.done(site.admin.createTopic({ name, partitions: 1 }))
    await site.done(
      sendAll(site.client, [
        letter('ada', { key: 'ada', deadLetterTopic: name, source: { topic: 't', offset: 0 } }),
      ]),
    )
    await backUp(site)
    await site.done(topicOf(site, 't').erase('bob'))
    await restoreOn(site, { topic: name, as: 'first' })
    await site.done(topicOf(site, 't').erase('ada'))
    await expect(restoreOn(site, { topic: name, as: 'second' })).rejects.toMatchObject(
      failure('RESTORE_REFUSED', 'copies of records that were erased from t'),
    )
  },
)

it('a topic has the result of a job whose key is erased after the backup -> refused', async () => {
  const { site } = await withKeys([])
  const results = topicOf(site, 'results')
  await site.done(results.create({ keyIndex: true }))
  const worker = topicOf(site, 't').work('workers', ({ value }) => value, { results })
  const receipt = await site.done(topicOf(site, 't').send('secret', { key: 'ada' }))
  await site.done(topicOf(site, 't').job({ queue: 'workers', receipt }).result({ results }))
  await site.done(worker.close())
  await backUp(site)
  await site.done(topicOf(site, 't').erase('ada'))
  await expect(restoreOn(site, { topic: 'results', as: 'copy' })).rejects.toMatchObject(
    failure('RESTORE_REFUSED', 'copies of records that were erased from t'),
  )
})

it('the first backup begins before the copy of an erased record is removed -> only its restore is refused', async () => {
  const { site, present } = await withKeys(['ada', 'bob'])
  for (const key of ['ada', 'bob']) {
    const deadLetterTopic = `dlq.t.${key}`
    await site.done(site.admin.createTopic({ name: deadLetterTopic, partitions: 1 }))
    await site.done(
      sendAll(site.client, [letter(key, { key, deadLetterTopic, source: { topic: 't', offset: 0 } })]),
    )
  }
  await site.done(topicOf(site, 't').erase('ada'))
  await site.done(topicOf(site, 't').send('ada again', { key: 'ada' }))
  await backUp(site)
  await site.done(site.admin.deleteTopic('t'))
  await expect(restoreOn(site, { topic: 'dlq.t.ada', as: 'first' })).rejects.toMatchObject(
    failure('RESTORE_REFUSED', 'copies of records that were erased from t'),
  )
  await restoreOn(site, { topic: 'dlq.t.bob', as: 'second' })
  await restoreOn(site, { topic: 't' })
  expect(await present('t')).toEqual(['ada again', 'bob'])
})
