import { describe, expect, it } from 'vitest'
import { alterConfigs } from '../../../src/formats/protocol/configs.ts'
import { deleteGroup, listGroups } from '../../../src/formats/protocol/group-admin.ts'
import {
  commitPositions,
  findCoordinator,
  groupHeartbeat,
  leaveGroup,
} from '../../../src/formats/protocol/groups.ts'
import { deleteRecords } from '../../../src/formats/protocol/log-admin.ts'
import { produce } from '../../../src/formats/protocol/produce.ts'
import { BatchBuilder } from '../../../src/formats/record/batch-builder.ts'
import { forEachBatch } from '../../../src/formats/record/batch-reader.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { GROUPS_PER_PARTITION_MAX } from '../../../src/model/limits.ts'
import { lines } from '../../support/stage.ts'
import { expectRefusal, groupId, Wire, WiredGroup } from './wired-group.ts'

const configure = ({ wire }: WiredGroup, name: string, value: string | null): Promise<unknown> =>
  wire.ask(alterConfigs, {
    resource: 'topic',
    name: OFFSETS_TOPIC,
    changes: [{ name, value }],
    validateOnly: false,
    timeoutMs: 5_000,
  })

function brokenBatch(): Uint8Array {
  const builder = new BatchBuilder({ cpu: createNodeCpu(), maxBytes: 1_000 })
  builder.tryAppend({ key: Uint8Array.of(0, 1), value: null, timestampMs: 0 })
  return builder.build()
}

describe('members', () => {
  it('a join, then a closed connection -> the other member is told each time', async () => {
    const group = await new WiredGroup().start()
    const { stage, wire } = group
    const second = await new Wire(stage).connect(group.coordinator)
    expect(await group.beat('a')).toEqual([0, 1])
    expect(await group.beat('b', second)).toEqual([])
    expect([wire.told, second.told]).toEqual([['a'], []])
    expect(await group.beat('a')).toEqual([0])
    await group.beat('a')
    expect(second.told).toEqual(['b'])
    expect(await group.beat('b', second)).toEqual([1])
    second.connection.abort()
    await stage.pass(900)
    expect(await group.members()).toEqual(['a', 'b'])
    await stage.until(() => wire.told.length === 2, 200)
    expect(await group.beat('a')).toEqual([0, 1])
  })

  it('an earlier connection closes -> the member stays until its session ends, and is told then', async () => {
    const group = await new WiredGroup({ 'group.consumer.session.timeout.ms': 3_000 }).start()
    const earlier = await new Wire(group.stage).connect(group.coordinator)
    await group.beat('a', earlier)
    await group.beat('a')
    earlier.connection.abort()
    await group.stage.pass(2_500)
    expect(await group.members()).toEqual(['a'])
    await group.stage.until(() => group.wire.told.length > 0, 600)
    await expectRefusal(group.beat('a'), 'UNKNOWN_MEMBER_ID')
  })

  it('a large group changes twice in a row -> the member is told after a pause', async () => {
    const group = await new WiredGroup().start()
    group.topics = ['orders', ...Array.from({ length: 999 }, (_, i) => `later-${i}`)]
    await group.stage.done(
      Promise.all(['a', 'b'].map((memberId) => group.wire.send(groupHeartbeat, group.heartbeatOf(memberId)))),
    )
    expect(group.wire.told).toEqual([])
    await group.stage.until(() => group.wire.told.includes('a'), 100)
  })

  it('answers at any time -> the next heartbeats meet at few moments, three times in a session', async () => {
    const { stage, coordinator } = await new WiredGroup({
      'group.consumer.session.timeout.ms': 6_000,
    }).start()
    for (let i = 0; i < 5; i++) {
      await stage.pass(37)
      const nextHeartbeatMs = coordinator.server!.broker!.groups.nextHeartbeatDelayMs(groupId)
      expect(Math.ceil(nextHeartbeatMs / 100)).toBe(20)
      expect((coordinator.currentIncarnation!.clock.monotonicMs() + nextHeartbeatMs) % 100).toBeLessThan(1)
    }
  })

  it('the topic is deleted and made again -> the member is told, and is at the beginning of the new one', async () => {
    const group = await new WiredGroup().start()
    await group.beat('a')
    await group.commit('a', 4)
    await group.stage.done(group.admin.deleteTopic('orders'))
    await group.stage.createTopic({ name: 'orders', partitions: 3 })
    await group.stage.pass(200)
    expect(group.wire.told).toEqual(['a'])
    expect(await group.commit('a', 5)).toBe('UNKNOWN_TOPIC_ID')
    expect([await group.beat('a'), await group.beat('a')]).toEqual([[], [0, 1, 2]])
    expect(await group.offsets()).toEqual([0, 0, 0])
  })
})

describe('failover', () => {
  it('REP-46: a new coordinator with an uncommitted tail -> answers only once that is committed', async () => {
    const group = await new WiredGroup().start()
    const { stage, store, coordinator } = group
    const slow = stage.node(store.image.replicas[2]!)
    await configure(group, 'min.insync.replicas', '3')
    slow.pause()
    const commit = expectRefusal(group.wire.send(commitPositions, group.commitOf(null, 7)), 'CONNECTION_LOST')
    await stage.pass(50)
    coordinator.kill()
    slow.resume()
    await group.follow()
    await commit
    await expectRefusal(group.offsets(), 'COORDINATOR_LOAD_IN_PROGRESS', 'min.insync.replicas is 3')
    coordinator.start()
    await store.untilFull()
    await group.follow()
    expect(await group.offsets()).toEqual([7])
  })

  it('a compacted log, all nodes start again -> the same groups, without the deleted one', async () => {
    const group = await new WiredGroup({
      'offsets.topic.num.partitions': 1,
      'log.cleaner.backoff.ms': 200,
    }).start()
    const { stage, wire } = group
    await configure(group, 'segment.bytes', '16384')
    await wire.ask(commitPositions, { ...group.commitOf(null, 1), groupId: 'gone' })
    await wire.ask(deleteGroup, { groupId: 'gone' })
    for (const memberId of ['a', 'b']) await group.beat(memberId)
    await wire.ask(leaveGroup, { groupId, memberId: 'b', willReturn: false })
    for (let i = 0; i < 250; i++) await group.commit('a', i % 10)
    await stage.pass(1_000)
    expect(stage.events).toContain('log-compacted')
    for (const node of stage.nodes) node.kill()
    await stage.start()
    await group.store.untilFull()
    await group.follow()
    expect(await wire.ask(listGroups, { partition: 0 })).toEqual({
      groups: [{ groupId, kind: 'consumer', state: 'stable', members: 1 }],
    })
    expect([await group.offsets(), await group.beat('a')]).toEqual([[9], [0, 1]])
  })

  it('a record that cannot be read -> an error that says so, and no older position', async () => {
    const group = await new WiredGroup().start()
    await group.commit(null, 1)
    group.store.replicaOn(group.coordinator)!.leader!.append(brokenBatch(), -1)
    await group.stage.pass(100)
    group.coordinator.kill()
    await group.follow()
    await expectRefusal(group.offsets(), 'COORDINATOR_NOT_AVAILABLE', 'ends inside a field')
  })
})

describe('commits', () => {
  it('the disk of the coordinator is full for a while -> the commit is written again, and later ones go on', async () => {
    // With other replicas the leader would hand over, and a journal would take the commit.
    const group = await new WiredGroup({
      'offsets.topic.replication.factor': 1,
      'log.journal.bytes': 0,
    }).start()
    const { stage, coordinator } = group
    await group.commit(null, 3)
    coordinator.disk.faults = { ...coordinator.disk.faults, isFullForSegmentWrites: true }
    await expectRefusal(group.commit(null, 4), 'COORDINATOR_NOT_AVAILABLE', 'cannot store')
    coordinator.disk.faults = { ...coordinator.disk.faults, isFullForSegmentWrites: false }
    await stage.pass(15_000)
    expect(await group.offsets()).toEqual([4])
    await group.commit(null, 5)
    expect(await group.offsets()).toEqual([5])
  })

  it('min.insync.replicas is not met -> commits and joins are refused, members stay, and a leave is stored later', async () => {
    const group = await new WiredGroup({ 'offsets.commit.timeout.ms': 500 }).start()
    const { stage, store } = group
    await configure(group, 'min.insync.replicas', '3')
    for (const memberId of ['a', 'b', 'a', 'a', 'b']) await group.beat(memberId)
    await group.commit('a', 4)
    const missing = group.others[0]!
    missing.kill()
    await stage.until(() => store.replicaOn(group.coordinator)!.leader!.stateMachine.isBelowMinIsr)
    const refusal = ['COORDINATOR_NOT_AVAILABLE', 'min.insync.replicas is 3'] as const
    await expectRefusal(group.commit('a', 5), ...refusal)
    await expectRefusal(group.beat('c'), ...refusal)
    expect([await group.beat('a'), await group.offsets()]).toEqual([[0], [4]])
    await expectRefusal(group.wire.ask(leaveGroup, { groupId, memberId: 'b', willReturn: false }), ...refusal)
    await expectRefusal(group.beat('a'), ...refusal)
    missing.start()
    await store.untilFull()
    await stage.pass(300)
    expect([await group.beat('a'), await group.commit('a', 6), await group.members()]).toEqual([
      [0, 1],
      null,
      ['a'],
    ])
  })

  it('beyond the log end, on any broker -> refused; the lookup keeps the order, and gives up on a silent leader', async () => {
    const group = await new WiredGroup().start()
    const { stage, wire } = group
    await stage.done(group.admin.createTopic({ name: 'spread', partitions: 3, replicationFactor: 1 }))
    const spread = await stage.findTopic('spread')
    for (const partition of [0, 1, 2]) {
      spread.partition = partition
      await spread.send(lines('record', 2))
      expect([await group.commit(null, 3, spread), await group.commit(null, 2, spread)]).toEqual([
        'OFFSET_OUT_OF_RANGE',
        null,
      ])
    }
    if (spread.leaders[0] === group.coordinator) spread.partition = 1
    await stage.done(
      Promise.all([1, 0].map((offset) => wire.send(commitPositions, group.commitOf(null, offset, spread)))),
    )
    expect((await group.offsets())[spread.partition]).toBe(0)
    const silent = spread.leaders[0]!
    silent.pause()
    const commit = wire.send(commitPositions, group.commitOf(null, 3, spread))
    await stage.pass(500)
    silent.resume()
    expect(await stage.done(commit)).toEqual({ positions: [{ error: null }] })
  })

  it('SEC-42, SEC-50: as many groups as allowed commit at once -> they share batches, one more is refused, and all are loaded again', async () => {
    const group = await new WiredGroup({ 'offsets.topic.num.partitions': 1 }).start()
    const { stage, wire } = group
    for (let made = 0; made < GROUPS_PER_PARTITION_MAX; made += 500) {
      const requests = lines(String(made), 500).map((name) => ({ ...group.commitOf(null, 1), groupId: name }))
      await stage.done(Promise.all(requests.map((request) => wire.send(commitPositions, request))))
    }
    const { log } = group.store.replicaOn(group.coordinator)!
    let batches = 0
    for (const bytes of await log.read({
      offset: 0,
      endOffset: log.logEndOffset,
      maxBytes: 1e7,
      atLeastOneBatch: true,
    }))
      forEachBatch(bytes, () => batches++)
    expect(batches).toBeLessThan(100)
    await expectRefusal(group.commit(null, 1), 'GROUP_MAX_SIZE_REACHED', 'Delete unused groups')
    group.coordinator.kill()
    await group.follow()
    expect((await wire.ask(listGroups, { partition: 0 })).groups).toHaveLength(GROUPS_PER_PARTITION_MAX)
  })

  it('the retention time passes -> the group is deleted, but not because one clock jumps', async () => {
    const group = await new WiredGroup({
      'offsets.retention.minutes': 1,
      'offsets.retention.check.interval.ms': 5_000,
    }).start()
    const { clock } = group.coordinator.currentIncarnation!
    await group.commit(null, 4)
    clock.jumpWall(1e9)
    await group.stage.pass(30_000)
    expect(await group.offsets()).toEqual([4])
    clock.jumpWall(-1e9)
    await group.stage.pass(40_000)
    await expectRefusal(group.members(), 'GROUP_ID_NOT_FOUND')
  })
})

describe('the internal topic', () => {
  it('no first use, a bad name, or too few brokers -> it is not made', async () => {
    const { stage, wire } = new WiredGroup({ 'offsets.topic.replication.factor': 4 })
    await stage.untilAllReady()
    const node = stage.node(1)
    await wire.connect(node)
    await expectRefusal(wire.ask(findCoordinator, { groupId, create: false }), 'GROUP_ID_NOT_FOUND')
    for (const name of ['', 'a\nb'])
      await expectRefusal(wire.ask(findCoordinator, { groupId: name, create: true }), 'INVALID_GROUP_ID')
    await expectRefusal(
      wire.ask(findCoordinator, { groupId, create: true }),
      'INVALID_REPLICATION_FACTOR',
      'offsets.topic.replication.factor',
    )
    expect(node.server!.broker!.image.topics.size).toBe(0)
  })

  it('a client writes, trims, grows, deletes or reconfigures it -> refused', async () => {
    const group = await new WiredGroup().start()
    const { stage, wire, store, admin } = group
    const target = { topicId: store.id, partition: store.partition, currentLeaderEpoch: -1 }
    const batch = brokenBatch()
    const partitions = [{ ...target, batchesBytes: batch.length, pipelined: false }]
    const timeoutMs = 1_000
    const { body } = await stage.done(
      wire.connection.request(
        produce,
        { transactionalId: null, acks: -1, timeoutMs, partitions },
        { timeoutMs, payload: [batch] },
      ),
    )
    expect(body.partitions[0]!.error?.detail).toContain('internal')
    const trimmed = await wire.ask(deleteRecords, {
      timeoutMs,
      partitions: [{ ...target, beforeOffset: null }],
    })
    expect(trimmed.partitions[0]!.error?.detail).toContain('compacted only')
    await expectRefusal(stage.done(admin.createPartitions(OFFSETS_TOPIC, 9)), 'INVALID_TOPIC')
    await expectRefusal(stage.done(admin.deleteTopic(OFFSETS_TOPIC)), 'INVALID_TOPIC')
    await expectRefusal(configure(group, 'cleanup.policy', null), 'INVALID_CONFIG', 'groups depend on it')
  })
})
