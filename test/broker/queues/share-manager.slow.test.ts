import { describe, expect, it } from 'vitest'
import { resetQueue } from '../../../src/formats/protocol/queue-admin.ts'
import { closeShareSession } from '../../../src/formats/protocol/queues.ts'
import { parseDeadLetter } from '../../../src/model/queues/dead-letter-format.ts'
import { lines } from '../../support/stage.ts'
import { groupId } from '../groups/wired-group.ts'
import { type Member, WiredQueue } from './wired-queue.ts'

const textOf = (bytes: Uint8Array | null) => bytes && new TextDecoder().decode(bytes)

describe('failures', () => {
  it.each([0, 1, 2, 4, 8, 50])(
    'Q-01: all brokers lose power %i ms after an accept -> if confirmed, it holds',
    async (delayMs) => {
      const queue = await new WiredQueue().start(3)
      const { stage } = queue
      const member = await queue.member()
      await member.fetch(3)
      let outcome: string | null = 'none'
      member.send('accept', 1).then(
        (code) => (outcome = code),
        () => {},
      )
      await stage.pass(delayMs)
      for (const node of stage.nodes) node.losePower()
      await stage.pass(100)
      await stage.start()
      await queue.jobs.untilFull()
      await stage.pass(6_000)
      const delivered = await (await queue.member()).fetch(3, 5_000)
      if (delayMs === 50) expect(outcome).toBeNull()
      expect(
        outcome === null
          ? [[0, 2]]
          : [
              [0, 2],
              [0, 1, 2],
            ],
      ).toContainEqual(delivered)
    },
  )

  it('each write of a dead letter outlasts the first timeout -> the copies end, and the record is finished', async () => {
    const queue = await new WiredQueue().start(1)
    const member = await queue.member()
    await member.fetch(1)
    for (const { disk } of queue.stage.nodes) disk.extraDelayMs = (kind) => (kind === 'sync' ? 11_000 : 0)
    member.send('reject', 0).catch(() => {})
    await queue.stage.until(() => queue.status?.startOffset === 1, 300_000)
    expect((await queue.letters()).length).toBeLessThanOrEqual(3)
  })

  it("a planned leader change -> parked fetches end, and the first accept waits for the old leader's lease", async () => {
    const queue = await new WiredQueue().start(1)
    const { stage, leader: old } = queue
    const first = await queue.member()
    await first.fetch(1)
    const parked = first.park(1, 10_000)
    old.stop()
    expect(await stage.done(parked, 1_000)).toBe('NOT_LEADER_OR_FOLLOWER')
    await stage.until(() => queue.jobs.leaders.length > 0)
    const member = await queue.member()
    const startMs = stage.nowMs
    expect([await member.fetch(1, 5_000), await member.ack('accept', 0)]).toEqual([[0], null])
    expect(stage.nowMs - startMs).toBeGreaterThan(1_000)
  })

  it('Q-24: a reset while the leader has the state in memory -> a new member starts from the reset', async () => {
    const queue = await new WiredQueue().start(3)
    const lingering = await queue.member()
    await lingering.fetch(3)
    await lingering.ack('accept', 0)
    await queue.group.wire.ask(resetQueue, {
      groupId,
      partitions: [{ topicId: queue.jobs.id, partition: 0, startOffset: 0 }],
    })
    const member = await queue.member()
    expect([await member.fetch(3), await member.fetch(3)]).toEqual(['NOT_LEADER_OR_FOLLOWER', [0, 1, 2]])
    expect(await lingering.ack('accept', 1)).toBe('NOT_LEADER_OR_FOLLOWER')
  })

  it('Q-24: a session outlives a reset, and has nothing to fetch -> it still learns of the reset', async () => {
    const queue = await new WiredQueue().start(1)
    const member = await queue.member()
    await member.fetch(1)
    await member.ack('accept', 0)
    await queue.group.wire.ask(resetQueue, {
      groupId,
      partitions: [{ topicId: queue.jobs.id, partition: 0, startOffset: 0 }],
    })
    await queue.stage.pass(10_000)
    expect([await member.fetch(1, 1_000), await member.fetch(1)]).toEqual(['NOT_LEADER_OR_FOLLOWER', [0]])
  })

  it('a member fetches from an idle queue -> its leader makes no write until the options change', async () => {
    const queue = await new WiredQueue().start(1)
    const member = await queue.member()
    await member.fetch(1)
    await member.ack('accept', 0)
    const ends = () => queue.stage.done(queue.admin.listOffsets({ topic: '__consumer_offsets' }))
    const idle = async () => {
      for (let i = 0; i < 4; i++) expect(await member.fetch(1, 6_000)).toEqual([])
    }
    const before = await ends()
    await idle()
    expect(await ends()).toEqual(before)

    await queue.subscribe({ deliveryCountLimit: 7 })
    await idle()
    const host = queue.shares.findHost({ groupId, topicId: queue.jobs.id, partition: 0 })
    expect(host?.policy?.deliveryCountLimit).toBe(7)
  })

  it('Q-25: an unclean election loses accepted records -> the new ones at their offsets are delivered', async () => {
    const queue = await new WiredQueue().start(
      2,
      {},
      { 'unclean.leader.election.enable': 'true', 'min.insync.replicas': '1' },
    )
    const { stage, jobs } = queue
    const behind = stage.nodes.find((node) => node !== queue.leader)!
    const others = stage.nodes.filter((node) => node !== behind)
    await stage.done(
      queue.admin.reassignPartitions([
        { topic: 'jobs', partition: 0, replicas: [queue.leader.id, behind.id] },
      ]),
    )
    await stage.until(() => jobs.image.replicas.length === 2)
    behind.kill()
    await stage.pass(5_000)
    await jobs.send(lines('lost', 2))
    const first = await queue.member()
    expect([await first.fetch(9, 5_000), await first.ack('accept', 0, 3)]).toEqual([[0, 1, 2, 3], null])
    others.find((node) => node === queue.leader)!.kill()
    behind.start()
    await stage.until(() => jobs.leaders[0] === behind)
    await jobs.send(lines('new', 3))
    await stage.pass(5_000)
    expect(await (await queue.member()).fetch(9, 5_000)).toEqual([2, 3, 4])
  })
})

describe('parked fetches', () => {
  it('Q-17: 50 members and a slow producer -> each gets one record, in turns', async () => {
    const queue = await new WiredQueue().start(0)
    const members: Member[] = []
    const served: string[] = []
    for (let i = 0; i < 50; i++) members.push(await queue.member())
    for (const member of members) {
      const again = async (): Promise<void> => {
        await member.park(1, 15_000)
        if (served.push(member.memberId) < 50) await again()
      }
      again().catch(() => {})
      await queue.stage.pass(10)
    }
    await queue.jobs.send(lines('job', 50))
    await queue.stage.until(() => served.length === 50, 100)
    expect(served).toEqual(members.map(({ memberId }) => memberId))
  })

  it.each([
    ['a release', (holder: Member) => holder.send('release', 0), 1_700],
    ['a closed connection', (holder: Member) => holder.wire.connection.abort(), 50],
    [
      'a closed session',
      ({ wire, memberId }: Member) => wire.send(closeShareSession, { groupId, memberId }),
      50,
    ],
    ['an expired lock', () => {}, 10_000],
  ])('Q-17: %s -> wakes a parked fetch', async (_, free, withinMs) => {
    const queue = await new WiredQueue().start(1, { backoffMs: 1_500 })
    const [holder, waiting] = [await queue.member(), await queue.member()]
    await holder.fetch(1)
    const parked = waiting.park(1, 15_000)
    await queue.stage.pass(100)
    free(holder)
    expect(await queue.stage.done(parked, withinMs)).toEqual([0])
  })

  it('one record and three watching fetches -> one hears of it, and the next only if it is not taken', async () => {
    const queue = await new WiredQueue().start(0)
    const woken: unknown[] = []
    for (let i = 0; i < 3; i++)
      (await queue.member()).park(0, 15_000).then(
        (hasMore) => woken.push(hasMore),
        () => {},
      )
    await queue.stage.pass(100)
    await queue.jobs.send(['job'])
    await queue.stage.pass(10)
    expect(woken).toEqual([true])
    await queue.stage.until(() => woken.length === 2, 50)
  })

  it('Q-17: a watching fetch, and behind it a fetch for one record -> the watching member has its turn first', async () => {
    const queue = await new WiredQueue().start(1)
    const [first, second] = [await queue.member(), await queue.member()]
    await first.fetch(1)
    const taken = first.park(0, 5_000).then(() => first.park(1, 0))
    await queue.stage.pass(50)
    const next = second.park(1, 5_000)
    await queue.stage.pass(50)
    await queue.jobs.send(['job'])
    expect(await queue.stage.done(taken)).toEqual([1])
    await queue.jobs.send(['job'])
    expect(await queue.stage.done(next)).toEqual([2])
  })

  it('two fetches without a wait need the lease, and there is one record -> both return with the write', async () => {
    const queue = await new WiredQueue().start(1)
    const members = [await queue.member(), await queue.member()]
    const results = await queue.stage.done(Promise.all(members.map((member) => member.park(1, 0))), 100)
    expect(results.flat()).toEqual([0])
  })

  it('a session is closed right after its fetch has acquired -> the response has no records', async () => {
    const queue = await new WiredQueue().start(1)
    const member = await queue.member()
    await member.fetch(0)
    const session = queue.shares.find({ groupId, memberId: member.memberId })!
    const fetch = session.fetch.bind(session)
    session.fetch = (request, response) => {
      const result = fetch(request, response)
      session.close('return')
      return result
    }
    expect([await member.fetch(1), queue.shares.counts.delivered]).toEqual([[], 1])
  })

  it('Q-12: fetches while their records are being deleted -> no error, and then the rest', async () => {
    const queue = await new WiredQueue().start(4)
    const member = await queue.member()
    await member.fetch(0)
    const { log } = queue.jobs.replicaOn(queue.leader)!
    const deleted = queue.admin.deleteRecords({ topic: 'jobs', partition: 0, before: 4 })
    const isUnreadable = (): boolean => {
      try {
        return log.read({ offset: 0, endOffset: 0, maxBytes: 1, atLeastOneBatch: false }) === null
      } catch {
        return true
      }
    }
    await queue.stage.until(isUnreadable)
    expect(log.logStartOffset).toBe(0)
    const partitions = [{ topicId: queue.jobs.id, partition: 0 }]
    const session = queue.shares.find({ groupId, memberId: member.memberId })!
    const fetched = session.fetch(
      {
        partitions: partitions.map((target) => ({ ...target, authorize: () => null })),
        maxRecords: 9,
        maxBytes: 1e6,
        maxWaitMs: 5_000,
        extraWaitMs: 0,
        mode: 'cut',
      },
      null,
    )
    await queue.stage.done(deleted)
    await queue.jobs.send(['next'])
    const { partitions: results } = await queue.stage.done(fetched)
    expect(results).toMatchObject([{ error: null, acquired: [{ firstOffset: 4, lastOffset: 4 }] }])
  })

  it('Q-18: short-lived members -> their sessions and all memory go', async () => {
    const queue = await new WiredQueue().start(1, { deliveryCountLimit: 1_000 })
    for (let i = 0; i < 200; i++) {
      const member = await queue.member()
      expect(await member.fetch(1, 1_000)).toEqual([0])
      member.wire.connection.abort()
    }
    await queue.stage.pass(3_000)
    const { sessionCount, memory, readMemory } = queue.shares
    const responseBytes = queue.leader.server!.broker!.responseBudget.usedBytes
    expect([sessionCount, memory.usedBytes, readMemory.usedBytes, responseBytes]).toEqual([0, 0, 0, 0])
  })
})

describe('dead letters', () => {
  it('Q-21: the topic is missing, and the leader dies with the last member -> the record waits with its reason, and the letter follows', async () => {
    const queue = await new WiredQueue().start(2)
    const { stage } = queue
    await stage.done(queue.admin.deleteTopic('dlq.jobs'))
    const member = await queue.member()
    await member.fetch(1)
    expect(await member.ack('reject', 0, 0, 'Error: bad')).toBeNull()
    await stage.pass(60_000)
    expect(queue.status).toMatchObject({
      archivingCount: 1,
      deadLetterError: expect.stringContaining('dlq.jobs does not exist'),
    })
    const old = queue.leader
    old.kill()
    await stage.pass(2_000)
    old.start()
    await stage.pass(15_000)
    await stage.createTopic({ name: 'dlq.jobs' })
    await stage.until(() => queue.status?.archivingCount === 0)
    expect((await queue.letters()).map(parseDeadLetter)).toMatchObject([
      { offset: 0, error: { message: 'bad' } },
    ])
    expect(queue.status?.deadLetterError).toBeNull()
  })

  it('Q-22: a record that expands beyond the limit of the topic, and a deleted one -> letters that say what they lack', async () => {
    const queue = await new WiredQueue().start(1)
    const { stage } = queue
    const producer = stage.newClient().producer({ compression: 'gzip' })
    await stage.done(queue.admin.alterConfigs({ topic: 'dlq.jobs', set: { 'max.message.bytes': '10000' } }))
    await stage.done(producer.send({ topic: 'jobs', key: 'big', value: new Uint8Array(900_000) }))
    const member = await queue.member()
    expect(await member.fetch(2)).toEqual([0, 1])
    await stage.done(queue.admin.deleteRecords({ topic: 'jobs', partition: 0, before: 1 }))
    await member.ack('reject', 0, 1)
    await stage.until(() => queue.status?.startOffset === 2)
    expect(
      (await queue.letters()).map((letter) => [
        textOf(letter.key),
        letter.value,
        parseDeadLetter(letter)?.omitted,
      ]),
    ).toEqual([
      [null, null, expect.stringContaining('was deleted')],
      ['big', null, expect.stringContaining('max.message.bytes')],
    ])
  })
})
