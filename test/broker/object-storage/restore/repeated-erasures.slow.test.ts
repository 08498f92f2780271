import { expect, it } from 'vitest'
import { letter, sendAll } from '../../../client/dead-letters/letters.ts'
import { error } from './restore-stage.ts'
import { OLD, Site } from './site.ts'

const INDEXED = { 'key.index': 'true' }
const journal = (site: Site) => site.bucket(OLD).keys(`${site.image.clusterId}/erasures/`)

async function withKeys(
  keys: readonly string[],
  { nodes = 1, configs = INDEXED as Record<string, string> } = {},
) {
  const site = await Site.start({ url: OLD, nodes })
  await site.done(site.admin.createTopic({ name: 't', partitions: 2, configs }))
  for (const key of keys) await site.done(site.topic('t').send(key, { key }))
  const present = async (name: string) => {
    const values = await site.done(Promise.all(keys.map((key) => site.topic(name).get(key))))
    return values.flatMap((record) => record?.value ?? [])
  }
  return { site, present }
}

it('more erasures than one object holds, and a restore in place under a new name -> erased on all replicas, for good', async () => {
  const keys = Array.from({ length: 40 }, (_, i) => `user-${i}`)
  const { site, present } = await withKeys(keys, { nodes: 3 })
  await site.backUp()
  await site.done(Promise.all(keys.slice(1).map((key) => site.topic('t').erase(key))))
  await site.restore({ topic: 't', as: 'copy', download: false })
  expect(await present('copy')).toEqual(['user-0'])
  await site.virtual.until(() => site.dataKeys('copy').length === 0)
  await site.restartAll()
  for (const node of site.virtual.cluster.nodes) node.currentIncarnation!.clock.jumpWall(86_400_000)
  await site.virtual.pass(31_000)
  expect(await site.done(site.topic('copy').erasureStatus('user-1'))).toMatchObject({ complete: true })
  expect((await site.read('copy')).map(({ value }) => value)).toEqual(['user-0'])
})

it('erasures between two backups, and in an earlier restore -> each backup gets those that it lacks', async () => {
  const { site, present } = await withKeys(['ada', 'bob', 'cy'])
  const restore = async (backupId: string) => {
    await site.done(site.admin.deleteTopic('t'))
    await site.restore({ topic: 't', backupId })
    return await present('t')
  }
  const first = await site.backUp()
  await site.done(site.topic('t').erase('ada'))
  await site.done(site.topic('t').send('ada again', { key: 'ada' }))
  await site.virtual.pass(2_000)
  const second = await site.backUp()
  expect(await restore(second)).toEqual(['ada again', 'bob', 'cy'])
  await site.done(site.topic('t').erase('bob'))
  expect(await restore(first)).toEqual(['cy'])

  // The second backup has noted the erasure before it too.
  expect(journal(site)).toHaveLength(3)
  await site.done(site.admin.backups.delete(first))
  await site.virtual.until(() => journal(site).length === 2)
  expect(await restore(second)).toEqual(['ada again', 'cy'])
  await site.done(site.admin.backups.delete(second))
  await site.virtual.until(() => journal(site).length === 0)
})

it('an erasure that the backup has is retried, also in a restored topic -> later records and timers stay', async () => {
  const { site, present } = await withKeys(['ada'])
  const erase = () => site.done(site.topic('t').erase('ada', { id: 'once' }))
  await erase()
  await site.done(site.topic('t').send('new', { key: 'ada' }))
  await site.done(site.topic('t').send('later', { key: 'ada', delay: '1d', timerId: 'reminder' }))
  await site.backUp()
  for (let round = 0; round < 2; round++) {
    expect(await erase()).toMatchObject({ duplicate: true })
    await site.done(site.admin.deleteTopic('t'))
    await site.restore({ topic: 't' })
    expect(await present('t')).toEqual(['new'])
    expect((await site.done(site.topic('t').listTimers())).timers).toMatchObject([{ timerId: 'reminder' }])
  }
})

it('erasures in a restore of a restore, and in an unrelated topic of its name -> only the first is repeated', async () => {
  const { site, present } = await withKeys(['ada', 'bob'])
  const origins = () => site.bucket(OLD).keys(`${site.image.clusterId}/topic-origins/`)
  const first = await site.backUp()
  await site.restore({ topic: 't', as: 'v2' })
  await site.virtual.pass(2_000)
  const second = await site.backUp()
  await site.restore({ topic: 'v2', as: 'v3' })
  await site.done(site.topic('v3').erase('ada'))
  for (const name of ['t', 'v2', 'v3']) await site.done(site.admin.deleteTopic(name))
  await site.done(site.admin.createTopic({ name: 'v2', partitions: 2, configs: INDEXED }))
  await site.done(site.topic('v2').erase('bob'))
  await site.done(site.admin.backups.delete(second))
  await site.virtual.pass(120_000)
  await site.restore({ topic: 't', backupId: first })
  expect(await present('t')).toEqual(['bob'])

  await site.done(site.admin.deleteTopic('t'))
  await site.done(site.admin.backups.delete(first))
  await site.virtual.until(() => origins().length === 0)
})

it('the store is down -> only an erasure after a backup fails, and a restore is refused until it is repeated', async () => {
  const { site, present } = await withKeys(['ada', 'bob', 'cy'])
  const failJournal = () => {
    site.bucket(OLD).intercept = ({ key }) => (key.includes('/erasures/') ? { outcome: 'down' } : undefined)
  }
  failJournal()
  await site.done(site.topic('t').erase('ada'))
  site.bucket(OLD).heal()
  await site.backUp()
  failJournal()
  await expect(site.done(site.topic('t').erase('bob', { id: 'once' }))).rejects.toThrow(
    'a restore would bring it back',
  )
  site.bucket(OLD).heal()
  await expect(site.restore({ topic: 't', as: 'copy' })).rejects.toMatchObject(
    error('RESTORE_REFUSED', 'no note of that erasure'),
  )
  await site.done(site.topic('t').erase('bob', { id: 'once' }))
  await site.restore({ topic: 't', as: 'copy' })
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
    await site.backUp()
    await site.done(site.topic('t').erase('bob'))
    await site.restore({ topic: name, as: 'first' })
    await site.done(site.topic('t').erase('ada'))
    await expect(site.restore({ topic: name, as: 'second' })).rejects.toMatchObject(
      error('RESTORE_REFUSED', 'copies of records that were erased from t'),
    )
  },
)

it('a topic has the result of a job whose key is erased after the backup -> refused', async () => {
  const { site } = await withKeys([])
  const results = site.topic('results')
  await site.done(results.create({ keyIndex: true }))
  const worker = site.topic('t').work('workers', ({ value }) => value, { results })
  const receipt = await site.done(site.topic('t').send('secret', { key: 'ada' }))
  await site.done(site.topic('t').job({ queue: 'workers', receipt }).result({ results }))
  await site.done(worker.close())
  await site.backUp()
  await site.done(site.topic('t').erase('ada'))
  await expect(site.restore({ topic: 'results', as: 'copy' })).rejects.toMatchObject(
    error('RESTORE_REFUSED', 'copies of records that were erased from t'),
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
  await site.done(site.topic('t').erase('ada'))
  await site.done(site.topic('t').send('ada again', { key: 'ada' }))
  await site.backUp()
  await site.done(site.admin.deleteTopic('t'))
  await expect(site.restore({ topic: 'dlq.t.ada', as: 'first' })).rejects.toMatchObject(
    error('RESTORE_REFUSED', 'copies of records that were erased from t'),
  )
  await site.restore({ topic: 'dlq.t.bob', as: 'second' })
  await site.restore({ topic: 't' })
  expect(await present('t')).toEqual(['ada again', 'bob'])
})
