import { describe, expect, it } from 'vitest'
import { workerTopicGrants } from '../../../../src/client/common/acl-shorthands.ts'
import { topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import { text } from '../../../../src/index.ts'
import { RecordingLog } from '../../../../src/testing/process/recording-log.ts'
import { backUp, imageOf, restoreOn, sendText, topicOf } from '../../object-storage/restore/site.ts'
import { RetainedJobs, WAIT } from './retained-jobs.ts'

const waits = ({ site }: RetainedJobs, topic: string): boolean =>
  topicNamed(imageOf(site), topic).configs.has(WAIT)
const warnedTopics = (log: RecordingLog): unknown[] =>
  log.events.filter(({ event }) => event === 'jobs-can-expire').map(({ fields }) => fields['topic'])

describe('create({ queue: true })', () => {
  it('ifNotExists -> accepts only a topic that waits, and names the remedy', async () => {
    const retained = await RetainedJobs.start()
    const { site } = retained
    const create = () => site.done(topicOf(site, 'plain').create({ queue: true, ifNotExists: true }))
    const created = await site.done(topicOf(site, 'plain').create())
    await expect(create()).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
      message: expect.stringContaining(`vltava config alter --topic plain --set ${WAIT}=true`),
    })
    await retained.configure({ [WAIT]: 'true' }, 'plain')
    expect(await create()).toEqual(created)
  })

  it('options that contradict it -> refused', async () => {
    const { site } = await RetainedJobs.start()
    for (const [options, code] of [
      [{ compact: true }, 'INVALID_ARGUMENT'],
      [{ configs: { [WAIT]: 'false' } }, 'INVALID_ARGUMENT'],
      [{ configs: { 'cleanup.policy': 'compact' } }, 'INVALID_CONFIG'],
    ] as const)
      await expect(site.done(topicOf(site, 't').create({ queue: true, ...options }))).rejects.toMatchObject({
        code,
      })
  })

  it('a restore sets it on a compacted topic -> refused', async () => {
    const { site } = await RetainedJobs.start({ url: 'memory://old' })
    await site.done(topicOf(site, 't').create({ compact: true }))
    await backUp(site)
    await expect(restoreOn(site, { topic: 't', as: 'u', configs: { [WAIT]: 'true' } })).rejects.toThrow(
      'cannot both wait',
    )
    expect(imageOf(site).restores.size).toBe(0)
  })
})

describe('the topics of a worker', () => {
  it("a queue's retry topic -> waits until the queue is deleted, and never for a consumer group", async () => {
    const retained = await RetainedJobs.start()
    const { site } = retained
    const retry = 'retry.jobs.a'
    await retained.drain('a')
    await site.done(
      topicOf(site, 'jobs')
        .consume('g', () => {}, { deadLetter: true })
        .ready(),
    )
    expect([retry, 'dlq.jobs.a', 'retry.jobs.g'].map((topic) => waits(retained, topic))).toEqual([
      true,
      false,
      false,
    ])
    await retained.configure({ 'retention.ms': '1' }, retry)
    await sendText(site, retry, 'finished')
    await retained.drain('a')
    await sendText(site, retry, 'waiting')
    expect(await retained.starts(0, retry)).toEqual([1])
    await site.done(site.admin.queues.delete('a'))
    expect(await retained.starts(0, retry)).toEqual([2])
    await site.done(site.admin.groups.reset({ group: 'a', topics: [retry], to: 'end' }))
    await sendText(site, retry, 'of the group')
    expect(await retained.starts(0, retry)).toEqual([3])
  })

  it("only a worker's ACLs -> the retry topic waits, and a topic that does not gets one warning", async () => {
    const retained = await RetainedJobs.start({ settings: { login: 'required', authorizer: 'on' } })
    const { site } = retained
    const auth = { user: 'ann', password: 'a long enough password' }
    await site.done(topicOf(site, 'plain').create({ retention: '7d' }))
    await site.done(topicOf(site, 'unlimited').create())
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
    const { client } = site.cluster.client({ options: { auth, log } })
    for (const topic of ['jobs', 'unlimited', 'plain', 'plain'])
      await site.done(
        client
          .topic(topic, { value: text() })
          .work('a', () => {})
          .ready(),
      )
    expect(warnedTopics(log)).toEqual(['plain'])
    expect(waits(retained, 'retry.plain.a')).toBe(true)
  })
})
