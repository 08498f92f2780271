import { describe, expect, it } from 'vitest'
import { workerTopicGrants } from '../../../../src/client/common/acl-shorthands.ts'
import { topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import { text } from '../../../../src/index.ts'
import { RecordingLog } from '../../../../src/testing/process/recording-log.ts'
import type { Stage } from '../../../support/stage.ts'
import { backUp, imageOf, restoreOn, sendText, topicOf } from '../../object-storage/restore/site.ts'
import { configure, drain, logStarts, startWithJobs, WAIT } from './retained-jobs.ts'

const waits = (stage: Stage, topic: string): boolean => topicNamed(imageOf(stage), topic).configs.has(WAIT)
const warnedTopics = (log: RecordingLog): unknown[] =>
  log.events.filter(({ event }) => event === 'jobs-can-expire').map(({ fields }) => fields['topic'])

describe('create({ queue: true })', () => {
  it('ifNotExists -> accepts only a topic that waits, and names the remedy', async () => {
    const stage = await startWithJobs()
    const create = () => stage.done(topicOf(stage, 'plain').create({ queue: true, ifNotExists: true }))
    const created = await stage.done(topicOf(stage, 'plain').create())
    await expect(create()).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
      message: expect.stringContaining(`vltava config alter --topic plain --set ${WAIT}=true`),
    })
    await configure(stage, { [WAIT]: 'true' }, 'plain')
    expect(await create()).toEqual(created)
  })

  it('options that contradict it -> refused', async () => {
    const stage = await startWithJobs()
    for (const [options, code] of [
      [{ compact: true }, 'INVALID_ARGUMENT'],
      [{ configs: { [WAIT]: 'false' } }, 'INVALID_ARGUMENT'],
      [{ configs: { 'cleanup.policy': 'compact' } }, 'INVALID_CONFIG'],
    ] as const)
      await expect(stage.done(topicOf(stage, 't').create({ queue: true, ...options }))).rejects.toMatchObject(
        {
          code,
        },
      )
  })

  it('a restore sets it on a compacted topic -> refused', async () => {
    const stage = await startWithJobs({ url: 'memory://old' })
    await stage.done(topicOf(stage, 't').create({ compact: true }))
    await backUp(stage)
    await expect(restoreOn(stage, { topic: 't', as: 'u', configs: { [WAIT]: 'true' } })).rejects.toThrow(
      'cannot both wait',
    )
    expect(imageOf(stage).restores.size).toBe(0)
  })
})

describe('the topics of a worker', () => {
  it("a queue's retry topic -> waits until the queue is deleted, and never for a consumer group", async () => {
    const stage = await startWithJobs()
    const retry = 'retry.jobs.a'
    await drain(stage, 'a')
    await stage.done(
      topicOf(stage, 'jobs')
        .consume('g', () => {}, { deadLetter: true })
        .ready(),
    )
    expect([retry, 'dlq.jobs.a', 'retry.jobs.g'].map((topic) => waits(stage, topic))).toEqual([
      true,
      false,
      false,
    ])
    await configure(stage, { 'retention.ms': '1' }, retry)
    await sendText(stage, retry, 'finished')
    await drain(stage, 'a')
    await sendText(stage, retry, 'waiting')
    expect(await logStarts(stage, 0, retry)).toEqual([1])
    await stage.done(stage.admin.queues.delete('a'))
    expect(await logStarts(stage, 0, retry)).toEqual([2])
    await stage.done(stage.admin.groups.reset({ group: 'a', topics: [retry], to: 'end' }))
    await sendText(stage, retry, 'of the group')
    expect(await logStarts(stage, 0, retry)).toEqual([3])
  })

  it("only a worker's ACLs -> the retry topic waits, and a topic that does not gets one warning", async () => {
    const stage = await startWithJobs({ settings: { login: 'required', authorizer: 'on' } })
    const auth = { user: 'ann', password: 'a long enough password' }
    await stage.done(topicOf(stage, 'plain').create({ retention: '7d' }))
    await stage.done(topicOf(stage, 'unlimited').create())
    await stage.done(stage.admin.users.create({ name: auth.user, password: auth.password }))
    const reads = (
      [
        ['topic', 'jobs'],
        ['topic', 'plain'],
        ['topic', 'unlimited'],
        ['group', 'a'],
      ] as const
    ).map(([resource, name]) => ({ resource, name, pattern: 'literal', operation: 'read' }) as const)
    await stage.done(
      stage.admin.acls.add(
        [...reads, ...workerTopicGrants(reads)!].map((acl) => ({ ...acl, principal: 'User:ann' })),
      ),
    )
    const log = new RecordingLog()
    const { client } = stage.cluster.client({ options: { auth, log } })
    for (const topic of ['jobs', 'unlimited', 'plain', 'plain'])
      await stage.done(
        client
          .topic(topic, { value: text() })
          .work('a', () => {})
          .ready(),
      )
    expect(warnedTopics(log)).toEqual(['plain'])
    expect(waits(stage, 'retry.plain.a')).toBe(true)
  })
})
