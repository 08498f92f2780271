import { describe, expect, it } from 'vitest'
import { failure, startStage } from '../table/stage.ts'

const start = () => startStage('client', { keyIndex: true, compact: true, partitions: 2 })

describe('an indexed topic', () => {
  it('ifNotExists -> accepts only a topic that has the index', async () => {
    const { site, topic } = await start()
    const options = { keyIndex: true, ifNotExists: true }
    expect(await site.done(topic.create(options))).toMatchObject({ partitions: 2 })
    await site.done(site.topic('plain').create())
    await expect(site.done(site.topic('plain').create(options))).rejects.toMatchObject(
      failure('INVALID_CONFIG', /without a key index/),
    )
  })

  it("KEY-12: a timer or a schedule with another partition than its key's -> refused when it is set", async () => {
    const { site, virtual, topic } = await start()
    const { partition } = await site.done(topic.send('now', { key: 'a' }))
    const wrong = { key: 'a', partition: 1 - partition }
    const refusal = failure('INVALID_RECORD', /Leave the partition out/)
    await expect(site.done(topic.send('no', { ...wrong, delay: '1s' }))).rejects.toMatchObject(refusal)
    await expect(site.done(topic.schedule('s', 'no', { ...wrong, every: '1s' }))).rejects.toMatchObject(
      refusal,
    )
    await site.done(topic.send('later', { key: 'a', partition, delay: '1s' }))
    await virtual.pass(3_000)
    expect(await site.done(topic.get('a'))).toMatchObject({ value: 'later' })
  })

  it('KEY-12: for dead letters -> refused for a queue; those of a consumer group go by key', async () => {
    const { site, virtual, open } = await start()
    const jobs = site.topic('jobs')
    await site.fill('jobs')
    const fail = () => Promise.reject(new Error('no'))
    const refusal = failure('INVALID_CONFIG', /without key.index, or with one partition/)
    await expect(site.done(jobs.work('q', fail, { deadLetter: 't' }).done)).rejects.toMatchObject(refusal)
    await expect(
      site.done(
        site.admin.groups.alterConfigs({ group: 'q', set: { 'errors.deadletterqueue.topic.name': 't' } }),
      ),
    ).rejects.toMatchObject(refusal)
    const letters = await open()
    jobs.consume('g', fail, { deadLetter: 't', retry: { attempts: 1 }, from: 'beginning' })
    await virtual.until(() => letters.size === 12)
  })
})
