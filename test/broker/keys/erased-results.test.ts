import { expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { start, valuesOf } from './erasable-topic.ts'

it.each(['topic', 'marker'])(
  'the %s is deleted right after the erasure -> the result goes first',
  async (what) => {
    const { cluster, client, topic } = await start()
    const results = client.topic('results', { value: text() })
    await results.create({ keyIndex: true })
    const worker = topic.work('q', ({ value }) => value, { results })
    for (const key of ['ada', 'bob']) await topic.send(key, { key })
    await cluster.whenIdle()
    await worker.close()
    await topic.erase('ada')
    if (what === 'topic') await client.admin.deleteTopic('t')
    else await client.admin.deleteRecords({ topic: 't', partition: 0, before: 'end' })
    expect(await valuesOf(results)).toEqual(['bob'])
  },
)

it('the key of finished jobs is erased -> their results and progress go too, even if their records are deleted', async () => {
  const { cluster, client, topic, search } = await start({}, { 'log.segment.delete.delay.ms': 0 })
  const results = client.topic('results', { value: text() })
  await results.create({ keyIndex: true })
  const handler: Parameters<typeof topic.work<string>>[1] = async ({ value, progress }) => {
    await progress(`${value} halfway`)
    return `${value} done`
  }
  await topic.work('q', handler, { results, resultsByKey: true, concurrency: 1 }).ready()
  await topic.send('secret 1', { key: 'ada', id: 'job' })
  await cluster.whenIdle()
  await client.admin.deleteRecords({ topic: 't', partition: 0, before: 1 })
  const receipt = await topic.send('secret 2', { key: 'ada' })
  await topic.send('kept', { key: 'bob' })
  await cluster.whenIdle()

  await topic.erase('ada')
  await expect(topic.result(receipt, { queue: 'q', results })).rejects.toMatchObject({
    code: 'RESULT_UNAVAILABLE',
  })
  const later = await topic.send('later', { key: 'ada' })
  await cluster.advanceTime('1d')
  await cluster.advanceTime('1d')
  expect(await topic.erasureStatus('ada')).toMatchObject({ complete: true })
  expect(search('secret')).toEqual([])
  expect(await topic.result(later, { queue: 'q', results })).toBe('later done')
  const kept = ['kept done', 'kept halfway', 'later done', 'later halfway']
  expect((await valuesOf(results)).toSorted()).toEqual(kept.flatMap((value) => [value, value]))
})
