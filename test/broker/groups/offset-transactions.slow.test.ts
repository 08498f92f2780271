import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { TransactionVerifier } from '../../../src/broker/coordinator-runtime/transaction-verifier.ts'
import { GroupShard } from '../../../src/broker/groups/group-shard.ts'
import { alterConfigs } from '../../../src/formats/protocol/configs.ts'
import { deleteGroup } from '../../../src/formats/protocol/group-admin.ts'
import { fetchPositions, leaveGroup } from '../../../src/formats/protocol/groups.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { OPEN_TRANSACTIONS_PER_PARTITION_MAX } from '../../../src/model/limits.ts'
import { expectRefusal, groupId, WiredGroup } from './wired-group.ts'
import { WiredTransaction } from './wired-transaction.ts'

const STABLE = { requireStable: true }

/** The group has the committed offset 1. */
async function start(settings = {}): Promise<readonly [WiredGroup, WiredTransaction]> {
  onTestFinished(() => void vi.restoreAllMocks())
  const group = await new WiredGroup({ 'transaction.state.log.num.partitions': 1, ...settings }).start()
  await group.commit(null, 1)
  return [group, await new WiredTransaction(group).init()]
}

/** Delays the coordinator's response to the next verification, until the returned function is called. */
function holdVerification(): () => void {
  const released = deferred<void>()
  const spy = vi.spyOn(TransactionVerifier.prototype, 'verify')
  spy.mockImplementation(function (this: TransactionVerifier, ...request) {
    spy.mockRestore()
    return this.verify(...request).then(() => released.promise)
  })
  return released.resolve
}

function openInLog({ store, coordinator }: WiredGroup): number {
  return store.replicaOn(coordinator)!.log.transactions.openTransactions().length
}

function commitInVersion(
  group: WiredGroup,
  { producer }: Pick<WiredTransaction, 'producer'>,
  version: 1 | 2,
  id = groupId,
): Promise<unknown> {
  return group.coordinator.server!.broker!.groups.commitInTransaction(
    id,
    group.commitOf(null, 5),
    producer,
    version,
  )
}

describe('offsets in transactions', () => {
  it.each([
    [true, 5],
    [false, 1],
  ])(
    'TXN-11, TX-24: the owner is replaced, and its transaction ends with commit=%s -> the new owner waits, then starts at %i',
    async (commit, offset) => {
      const [group, transaction] = await start()
      const { stage, wire, orders } = group
      await group.beat('a')
      await transaction.commitOffset('a', 5)
      await wire.ask(leaveGroup, { groupId, memberId: 'a', willReturn: false })
      await group.beat('b')
      await expectRefusal(transaction.commitOffset('a', 6), 'UNKNOWN_MEMBER_ID')
      expect(await group.offsets()).toEqual([1])
      await expectRefusal(group.offsets(STABLE), 'UNSTABLE_OFFSET_COMMIT', 'partition 0 of orders')
      const fetch = (partition: number): Promise<unknown> =>
        wire.send(fetchPositions, {
          groupId,
          topics: [{ topicId: orders.id, partitions: [partition] }],
          ...STABLE,
        })
      expect(await stage.done(fetch(1))).toMatchObject({ positions: [], hasRetryProgress: false })
      const onFetched = vi.fn()
      const held = fetch(0).then(onFetched)
      await stage.pass(20)
      await transaction.end(commit)
      await stage.pass(150)
      expect(onFetched.mock.calls).toMatchObject([[{ positions: [{ offset }] }]])
      await held
    },
  )

  it('TXN-11: the member leaves while its transaction is verified -> refused', async () => {
    const [group, transaction] = await start()
    await group.beat('a')
    const release = holdVerification()
    const refused = expectRefusal(transaction.sendOffset('a', 5), 'UNKNOWN_MEMBER_ID')
    await group.wire.ask(leaveGroup, { groupId, memberId: 'a', willReturn: false })
    release()
    await group.stage.done(refused)
    expect([await group.offsets(STABLE), openInLog(group)]).toEqual([[1], 0])
  })

  it('TX-01: a partition never added, an ended transaction, a foreign id, or an offset beyond the log end -> nothing is pending', async () => {
    const [group, transaction] = await start()
    const { stage } = group
    const { producer } = transaction
    await expectRefusal(stage.done(commitInVersion(group, transaction, 1)), 'TRANSACTION_ABORTABLE')
    await expect(transaction.commitOffset(null, 11)).rejects.toThrow('would skip records')
    await transaction.commitOffset(null, 2)
    const foreign = { producer: { ...producer, transactionalId: 'other' } }
    await expectRefusal(stage.done(commitInVersion(group, foreign, 2)), 'INVALID_PRODUCER_ID_MAPPING')
    await transaction.end(true)
    await stage.pass(200)
    await expectRefusal(stage.done(commitInVersion(group, { producer }, 2)), 'PRODUCER_FENCED')
    expect([await group.offsets(STABLE), openInLog(group)]).toEqual([[2], 0])
  })

  it.each([1, 2] as const)(
    "TX-02: version %i, the marker comes between the coordinator's yes and the write -> refused, also in the next transaction",
    async (version) => {
      const [group, transaction] = await start({ 'offsets.topic.num.partitions': 1 })
      for (const beginsNext of [false, true]) {
        if (version === 1) await transaction.addOffsets()
        const release = holdVerification()
        const refused = expectRefusal(commitInVersion(group, transaction, version), 'TRANSACTION_ABORTABLE')
        await group.stage.pass(200)
        await transaction.end(false, version)
        await group.stage.pass(200)
        if (beginsNext && version === 1) await transaction.addOffsets()
        if (beginsNext) await group.stage.done(commitInVersion(group, transaction, version, 'reports'))
        release()
        await group.stage.done(refused)
        expect(await group.offsets(STABLE)).toEqual([1])
      }
    },
  )

  it('TX-05: markers and offsets that the log would refuse, also behind a buffered write -> no change, and the shard goes on', async () => {
    const [group, transaction] = await start()
    const { stage } = group
    vi.spyOn(TransactionVerifier.prototype, 'verify').mockResolvedValue()
    await stage.done(
      Promise.all([
        transaction.sendMarker({ coordinatorEpoch: 3 }),
        expectRefusal(transaction.sendMarker({ coordinatorEpoch: 2 }), 'TRANSACTION_COORDINATOR_FENCED'),
        expectRefusal(commitInVersion(group, transaction, 2), 'INVALID_PRODUCER_EPOCH'),
      ]),
    )
    transaction.producer = { ...transaction.producer, producerEpoch: 1 }
    await transaction.commitOffset(null, 5)
    await expectRefusal(
      transaction.sendMarker({ producerEpoch: 1, coordinatorEpoch: 3 }),
      'INVALID_PRODUCER_EPOCH',
    )
    expect(await group.offsets()).toEqual([1])
    await stage.done(
      Promise.all([3, 3].map((coordinatorEpoch) => transaction.sendMarker({ coordinatorEpoch }))),
    )
    expect(await group.offsets(STABLE)).toEqual([5])
  })

  it('more open transactions at once than a partition allows -> the last is refused, and passes after a marker', async () => {
    const [group, transaction] = await start({
      'offsets.topic.num.partitions': 1,
      'offsets.topic.replication.factor': 1,
    })
    const { stage } = group
    vi.spyOn(TransactionVerifier.prototype, 'verify').mockResolvedValue()
    const open = (producerId: number): Promise<unknown> =>
      commitInVersion(group, { producer: { ...transaction.producer, producerId } }, 2, `g${producerId % 500}`)
    const allowed = Array.from({ length: OPEN_TRANSACTIONS_PER_PARTITION_MAX }, (_, i) => open(i))
    await stage.done(
      Promise.all([...allowed, expectRefusal(open(allowed.length), 'POLICY_VIOLATION', 'open transactions')]),
    )
    await stage.done(transaction.sendMarker({ producerId: 0 }))
    expect(await stage.done(open(allowed.length))).toEqual([null])
  })

  it('TXN-15, TX-24: the coordinator loses power, and the marker meets a loading one -> it is sent again and commits the offset', async () => {
    const [group, transaction] = await start()
    await transaction.commitOffset(null, 5)
    const loading = vi.spyOn(GroupShard.prototype, 'load').mockResolvedValue()
    group.coordinator.losePower()
    await group.follow()
    const shards = [...loading.mock.contexts] as GroupShard[]
    loading.mockRestore()
    await transaction.end(true)
    await expectRefusal(transaction.sendMarker(), 'COORDINATOR_LOAD_IN_PROGRESS')
    await group.stage.done(Promise.all(shards.map((shard) => shard.load())))
    expect([await group.offsets(STABLE), openInLog(group)]).toEqual([[5], 0])
  })

  it('TXN-15: a marker is not replicated -> it is not acknowledged, and no fetch shows its offset', async () => {
    const [group, transaction] = await start({ 'offsets.commit.timeout.ms': 200 })
    await transaction.commitOffset(null, 5)
    for (const node of group.others) node.pause()
    const refused = expectRefusal(transaction.sendMarker(), 'COORDINATOR_NOT_AVAILABLE')
    await expectRefusal(group.offsets(), 'COORDINATOR_NOT_AVAILABLE')
    await refused
  })

  it('TXN-15: a coordinator that may have been replaced -> calls no offset stable', async () => {
    const [group] = await start({ 'offsets.commit.timeout.ms': 200 })
    for (const node of group.others) node.pause()
    expect(await group.offsets()).toEqual([1])
    await expectRefusal(group.offsets(STABLE), 'COORDINATOR_NOT_AVAILABLE')
  })

  it('TX-24: one of two groups of a transaction is deleted -> the marker ends it, and only the other gets its offset', async () => {
    const [group, transaction] = await start({ 'offsets.topic.num.partitions': 1 })
    for (const id of [groupId, 'reports']) await group.stage.done(commitInVersion(group, transaction, 2, id))
    await group.wire.ask(deleteGroup, { groupId })
    await transaction.end(true)
    expect(
      await group.wire.ask(fetchPositions, { groupId: 'reports', topics: null, ...STABLE }),
    ).toMatchObject({ positions: [{ offset: 5 }] })
    await expectRefusal(group.members(), 'GROUP_ID_NOT_FOUND')
    expect(openInLog(group)).toBe(0)
  })

  it('the disk is full for plain and transactional offsets of one write -> they are written again in order', async () => {
    const [group, transaction] = await start({
      'offsets.topic.replication.factor': 1,
      'log.journal.bytes': 0,
    })
    const { stage, coordinator } = group
    await transaction.commitOffset(null, 2)
    coordinator.disk.faults = { ...coordinator.disk.faults, isFullForSegmentWrites: true }
    const commits = [
      coordinator.server!.broker!.groups.commit(groupId, group.commitOf(null, 3), null),
      commitInVersion(group, transaction, 2),
    ]
    await stage.done(Promise.all(commits.map((commit) => expectRefusal(commit, 'COORDINATOR_NOT_AVAILABLE'))))
    coordinator.disk.faults = { ...coordinator.disk.faults, isFullForSegmentWrites: false }
    await stage.pass(15_000)
    coordinator.kill()
    coordinator.start()
    await stage.untilAllReady()
    await group.follow()
    expect(await group.offsets()).toEqual([3])
    await transaction.end(true)
    expect(await group.offsets(STABLE)).toEqual([5])
  })

  it('TX-25: a compacted log with commits, aborts and an open transaction is loaded -> the same stable and pending offset', async () => {
    const [group, transaction] = await start({ 'log.cleaner.backoff.ms': 200 })
    const { stage } = group
    const changes = [{ name: 'segment.bytes', value: '16384' }]
    await group.wire.ask(alterConfigs, {
      resource: 'topic',
      name: OFFSETS_TOPIC,
      changes,
      validateOnly: false,
      timeoutMs: 5_000,
    })
    for (let i = 0; i < 90; i++) {
      await transaction.commitOffset(null, i % 10)
      await transaction.end(i < 4)
    }
    await transaction.commitOffset(null, 10)
    await stage.pass(1_000)
    expect(stage.events).toContain('log-compacted')
    group.coordinator.kill()
    await group.follow()
    expect(await group.offsets()).toEqual([3])
    await expectRefusal(group.offsets(STABLE), 'UNSTABLE_OFFSET_COMMIT')
    await transaction.end(true)
    expect(await group.offsets(STABLE)).toEqual([10])
  })
})
