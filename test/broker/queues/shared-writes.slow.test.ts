import { describe, expect, it, vi } from 'vitest'
import { type QueueWorkerOptions, text } from '../../../src/index.ts'
import { WiredQueue } from './wired-queue.ts'

/** A member holds the offsets 1 to 3, and has just had offset 0 confirmed. A delayed write is at least 60 ms away. */
async function busyQueue() {
  const queue = await new WiredQueue().start(4, { deliveryCountLimit: 5 })
  const member = await queue.member()
  member.mayWait = true
  await member.fetch(4)
  await queue.stage.pass(301 - (queue.leader.currentIncarnation!.clock.wallMs() % 100))
  expect(await queue.stage.done(member.send('accept', 0), 40)).toBeNull()
  const { counts } = queue.shares
  const { stateWrites } = counts
  return { queue, member, stage: queue.stage, writeCount: () => counts.stateWrites - stateWrites }
}

describe('accepts that may wait', () => {
  it('Q-01: several in a row -> confirmed only by the one write that they share', async () => {
    const { member, stage, writeCount } = await busyQueue()
    const outcomes: unknown[] = []
    for (const offset of [1, 2, 3]) {
      member
        .send('accept', offset)
        .then((code) => outcomes.push(code))
        .catch(expect.unreachable)
      await stage.pass(15)
    }
    expect([outcomes, writeCount()]).toEqual([[], 0])
    await stage.pass(100)
    expect([outcomes, writeCount()]).toEqual([[null, null, null], 1])
  })

  it.each([
    ['release', true],
    ['accept', false],
  ] as const)('followed by %s with mayWait %s -> both are written at once', async (type, mayWait) => {
    const { member, stage } = await busyQueue()
    const delayed = member.send('accept', 1)
    member.mayWait = mayWait
    expect(await stage.done(Promise.all([delayed, member.send(type, 2)]), 40)).toEqual([null, null])
  })

  it('the session ends before the write -> the record is not delivered again', async () => {
    const { queue, member, stage, writeCount } = await busyQueue()
    member.send('accept', 2).catch(() => {})
    await stage.pass(10)
    expect(writeCount()).toBe(0)
    queue.shares.find({ groupId: 'billing', memberId: member.memberId })!.close('release')
    expect(await (await queue.member()).fetch(4)).toEqual([1, 3])
  })

  it.each(['shuts down', 'is replaced'])(
    'the leader %s before the write -> it is still stored and confirmed',
    async (event) => {
      const { queue, member, stage, writeCount } = await busyQueue()
      const { leader: old, jobs } = queue
      const accepted = member.send('accept', 2)
      await stage.pass(5)
      expect(writeCount()).toBe(0)
      const replica = jobs.image.isr.find((id) => id !== old.id)!
      if (event === 'shuts down') old.stop()
      else
        await stage.done(
          queue.admin.electLeaders({ topic: 'jobs', election: { kind: 'replica', replica } }),
          50,
        )
      expect(await stage.done(accepted)).toBeNull()
      await stage.until(() => jobs.leaders.some((node) => node !== old))
      expect(await (await queue.member()).fetch(4, 5_000)).toEqual([1, 3])
    },
  )
})

describe('a worker with a job every 10 ms', () => {
  const JOB_COUNT = 150

  /** The jobs go to three of six partitions. */
  async function trickle(options: QueueWorkerOptions, jobCount = JOB_COUNT) {
    const { stage, group } = new WiredQueue()
    await group.start()
    await stage.createTopic({ name: 'jobs', partitions: 6 })
    const topic = stage.newClient().topic('jobs', { value: text() })
    const deliveredCount = (): number =>
      stage.nodes.reduce((sum, node) => sum + node.server!.broker!.shares.counts.delivered, 0)
    const worker = topic.work('billing', () => {}, { concurrency: 10, deadLetter: false, ...options })
    await stage.done(worker.ready())
    const appends = vi.spyOn(group.store.replicaOn(group.coordinator)!.leader!, 'appendValidated')
    for (let i = 0; i < jobCount; i++) {
      topic.send('job', { partition: i % 3 }).catch(expect.unreachable)
      await stage.pass(10)
    }
    await stage.pass(150)
    expect([deliveredCount(), worker.health().unconfirmedRecords]).toEqual([jobCount, 0])
    return { stage, group, worker, topic, deliveredCount, appendCount: appends.mock.calls.length }
  }

  it('by default -> all leaders share one append in 100 ms, and the first job of another partition needs none for its lease', async () => {
    const { stage, topic, deliveredCount, appendCount } = await trickle({})
    expect(appendCount).toBeLessThanOrEqual(20)
    const stored = topic.send('job', { partition: 5 }).then(() => deliveredCount())
    expect(await stage.done(stored)).toBe(JOB_COUNT + 1)
  })

  it('close -> does not wait out the delay', async () => {
    const { stage, group, worker, topic } = await trickle({}, 3)
    await stage.pass(301 - (group.coordinator.currentIncarnation!.clock.wallMs() % 100))
    for (let i = 0; i < 2; i++) {
      topic.send('job', { partition: 0 }).catch(expect.unreachable)
      await stage.pass(20)
    }
    expect(worker.health().unconfirmedRecords).toBe(1)
    await stage.done(worker.close(), 40)
  })

  it('with onAcknowledged -> no accept waits for another', async () => {
    const { appendCount } = await trickle({ onAcknowledged: () => {} }, 30)
    expect(appendCount).toBeGreaterThan(20)
  })
})
