import { describe, expect, it } from 'vitest'
import { fillTopic, topicOf } from '../../broker/object-storage/restore/site.ts'
import { failure } from '../../support/promises.ts'
import { startTables } from '../table/tables.ts'

const start = () => startTables('client', { keyIndex: true, compact: true, partitions: 2 })

describe('an indexed topic', () => {
  it('ifNotExists -> accepts only a topic that has the index', async () => {
    const { stage, topic } = await start()
    const options = { keyIndex: true, ifNotExists: true }
    expect(await stage.done(topic.create(options))).toMatchObject({ partitions: 2 })
    await stage.done(topicOf(stage, 'plain').create())
    await expect(stage.done(topicOf(stage, 'plain').create(options))).rejects.toMatchObject(
      failure('INVALID_CONFIG', /without a key index/),
    )
  })

  it("KEY-12: a timer or a schedule with another partition than its key's -> refused when it is set", async () => {
    const { stage, topic } = await start()
    const { partition } = await stage.done(topic.send('now', { key: 'a' }))
    const wrong = { key: 'a', partition: 1 - partition }
    const refusal = failure('INVALID_RECORD', /Leave the partition out/)
    await expect(stage.done(topic.send('no', { ...wrong, delay: '1s' }))).rejects.toMatchObject(refusal)
    await expect(stage.done(topic.schedule('s', 'no', { ...wrong, every: '1s' }))).rejects.toMatchObject(
      refusal,
    )
    await stage.done(topic.send('later', { key: 'a', partition, delay: '1s' }))
    await stage.pass(3_000)
    expect(await stage.done(topic.get('a'))).toMatchObject({ value: 'later' })
  })

  it('KEY-12: for dead letters -> refused for a queue; those of a consumer group go by key', async () => {
    const { stage, open } = await start()
    const jobs = topicOf(stage, 'jobs')
    await fillTopic(stage, 'jobs')
    const fail = () => Promise.reject(new Error('no'))
    const refusal = failure('INVALID_CONFIG', /without key.index, or with one partition/)
    await expect(stage.done(jobs.work('q', fail, { deadLetter: 't' }).done)).rejects.toMatchObject(refusal)
    await expect(
      stage.done(
        stage.admin.groups.alterConfigs({ group: 'q', set: { 'errors.deadletterqueue.topic.name': 't' } }),
      ),
    ).rejects.toMatchObject(refusal)
    const letters = await open()
    jobs.consume('g', fail, { deadLetter: 't', retry: { attempts: 1 }, from: 'beginning' })
    await stage.until(() => letters.size === 12)
  })
})
