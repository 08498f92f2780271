import { describe, expect, it } from 'vitest'
import { workerTopicGrants } from '../../../../src/client/common/acl-shorthands.ts'
import { topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import { text } from '../../../../src/index.ts'
import { RecordingLog } from '../../../../src/testing/process/recording-log.ts'
import { Stage, WAIT } from './stage.ts'

const waits = ({ site }: Stage, topic: string): boolean => topicNamed(site.image, topic).configs.has(WAIT)
const warnedTopics = (log: RecordingLog): unknown[] =>
  log.events.filter(({ event }) => event === 'jobs-can-expire').map(({ fields }) => fields['topic'])

describe('create({ queue: true })', () => {
  it('ifNotExists -> accepts only a topic that waits, and names the remedy', async () => {
    const stage = await Stage.start()
    const { site } = stage
    const create = () => site.done(site.topic('plain').create({ queue: true, ifNotExists: true }))
    const created = await site.done(site.topic('plain').create())
    await expect(create()).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
      message: expect.stringContaining(`vltava config alter --topic plain --set ${WAIT}=true`),
    })
    await stage.configure({ [WAIT]: 'true' }, 'plain')
    expect(await create()).toEqual(created)
  })

  it('options that contradict it -> refused', async () => {
    const { site } = await Stage.start()
    for (const [options, code] of [
      [{ compact: true }, 'INVALID_ARGUMENT'],
      [{ configs: { [WAIT]: 'false' } }, 'INVALID_ARGUMENT'],
      [{ configs: { 'cleanup.policy': 'compact' } }, 'INVALID_CONFIG'],
    ] as const)
      await expect(site.done(site.topic('t').create({ queue: true, ...options }))).rejects.toMatchObject({
        code,
      })
  })

  it('a restore sets it on a compacted topic -> refused', async () => {
    const { site } = await Stage.start({ url: 'memory://old' })
    await site.done(site.topic('t').create({ compact: true }))
    await site.backUp()
    await expect(site.restore({ topic: 't', as: 'u', configs: { [WAIT]: 'true' } })).rejects.toThrow(
      'cannot both wait',
    )
    expect(site.image.restores.size).toBe(0)
  })
})

describe('the topics of a worker', () => {
  it("a queue's retry topic -> waits until the queue is deleted, and never for a consumer group", async () => {
    const stage = await Stage.start()
    const { site } = stage
    const retry = 'retry.jobs.a'
    await stage.drain('a')
    await site.done(
      site
        .topic('jobs')
        .consume('g', () => {}, { deadLetter: true })
        .ready(),
    )
    expect([retry, 'dlq.jobs.a', 'retry.jobs.g'].map((topic) => waits(stage, topic))).toEqual([
      true,
      false,
      false,
    ])
    await stage.configure({ 'retention.ms': '1' }, retry)
    await site.send(retry, 'finished')
    await stage.drain('a')
    await site.send(retry, 'waiting')
    expect(await stage.starts(0, retry)).toEqual([1])
    await site.done(site.admin.queues.delete('a'))
    expect(await stage.starts(0, retry)).toEqual([2])
    await site.done(site.admin.groups.reset({ group: 'a', topics: [retry], to: 'end' }))
    await site.send(retry, 'of the group')
    expect(await stage.starts(0, retry)).toEqual([3])
  })

  it("only a worker's ACLs -> the retry topic waits, and a topic that does not gets one warning", async () => {
    const stage = await Stage.start({ settings: { login: 'required', authorizer: 'on' } })
    const { site } = stage
    const auth = { user: 'ann', password: 'a long enough password' }
    await site.done(site.topic('plain').create({ retention: '7d' }))
    await site.done(site.topic('unlimited').create())
    await site.done(site.admin.users.create({ name: auth.user, password: auth.password }))
    const reads = (
      [
        ['topic', 'jobs'],
        ['topic', 'plain'],
        ['topic', 'unlimited'],
        ['group', 'a'],
      ] as const
    ).map(([resource, name]) => ({ resource, name, pattern: 'literal', operation: 'read' }) as const)
    await site.done(
      site.admin.acls.add(
        [...reads, ...workerTopicGrants(reads)!].map((acl) => ({ ...acl, principal: 'User:ann' })),
      ),
    )
    const log = new RecordingLog()
    const { client } = site.virtual.cluster.client({ options: { auth, log } })
    for (const topic of ['jobs', 'unlimited', 'plain', 'plain'])
      await site.done(
        client
          .topic(topic, { value: text() })
          .work('a', () => {})
          .ready(),
      )
    expect(warnedTopics(log)).toEqual(['plain'])
    expect(waits(stage, 'retry.plain.a')).toBe(true)
  })
})
