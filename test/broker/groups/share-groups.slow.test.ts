import { expect, it } from 'vitest'
import {
  type AnyApi,
  fromWireError,
  type RequestOf,
  type ResponseOf,
} from '../../../src/formats/protocol/api.ts'
import { alterConfigs } from '../../../src/formats/protocol/configs.ts'
import { deleteGroup, listGroups } from '../../../src/formats/protocol/group-admin.ts'
import { loadShareState, writeShareState } from '../../../src/formats/protocol/peer/queues.ts'
import {
  deleteQueue,
  describeQueue,
  listQueues,
  resetQueue,
} from '../../../src/formats/protocol/queue-admin.ts'
import { leaveQueue, queueHeartbeat, shareFetch } from '../../../src/formats/protocol/queues.ts'
import { SHARE_SNAPSHOT_MAX_BYTES } from '../../../src/model/limits.ts'
import { NO_QUEUE_OPTIONS } from '../../../src/model/queues/queue-policy.ts'
import { shareStateAt } from '../../../src/model/queues/share-state.ts'
import { expectRefusal, groupId, Wire, WiredGroup } from './wired-group.ts'

/** Also plays the leader of partition 1 of "orders". */
class WiredQueue extends WiredGroup {
  join(memberId: string, wire = this.wire): Promise<unknown> {
    const topics = [{ topic: 'orders', from: null }]
    return wire.ask(queueHeartbeat, {
      groupId,
      memberId,
      clientId: 'test',
      topics,
      options: NO_QUEUE_OPTIONS,
    })
  }

  reset(startOffset: number, partition = 1): Promise<unknown> {
    return this.wire.ask(resetQueue, {
      groupId,
      partitions: [{ topicId: this.orders.id, partition, startOffset }],
    })
  }

  describe(): Promise<ResponseOf<typeof describeQueue>> {
    return this.wire.ask(describeQueue, { groupId })
  }

  load(leaderEpoch = 0, node = this.coordinator): Promise<ResponseOf<typeof loadShareState>> {
    const request = { groupId, topicId: this.orders.id, partition: 1, leaderEpoch, sequence: 0 }
    return this.#askAsPeer(node, loadShareState, request)
  }

  async write(
    stateEpoch: number,
    startOffset: number | null,
    { node = this.coordinator, snapshot = new Uint8Array(0) } = {},
  ): Promise<NonNullable<ResponseOf<typeof writeShareState>['results'][number]['policy']>> {
    const state = startOffset === null ? null : { ...shareStateAt(startOffset), snapshot }
    const write = {
      groupId,
      topicId: this.orders.id,
      partition: 1,
      stateEpoch,
      sequence: startOffset ?? 0,
      state,
    }
    const { error, policy } = (await this.#askAsPeer(node, writeShareState, { writes: [write] })).results[0]!
    if (error !== null) throw fromWireError(error)
    return policy!
  }

  async #askAsPeer<A extends AnyApi>(
    node: this['coordinator'],
    api: A,
    request: RequestOf<A>,
  ): Promise<ResponseOf<A>> {
    const connection = await this.stage.done(node.server!.broker!.peers.connect(node.id))
    return (await this.stage.done(connection.request(api, request, { timeoutMs: 20_000 }))).body
  }
}

it('a queue -> is hidden from the APIs of consumer groups, and loses a worker with its connection', async () => {
  const queue = await new WiredQueue().start()
  const { stage, wire } = queue
  const { broker } = queue.coordinator.server!
  const { partition } = queue.store
  const second = await new Wire(stage).connect(queue.coordinator)
  await queue.join('w', second)
  expect(await wire.ask(listQueues, { partition })).toEqual({ queues: [{ groupId, members: 1 }] })
  expect(await wire.ask(listGroups, { partition })).toEqual({ groups: [] })
  expect([...broker!.groups.groupViews()]).toEqual([])
  const ofConsumers = [
    () => queue.beat('a'),
    () => queue.commit(null, 1),
    () => queue.offsets(),
    () => queue.members(),
    () => wire.ask(deleteGroup, { groupId }),
  ]
  for (const request of ofConsumers)
    await expectRefusal(request(), 'INCONSISTENT_GROUP_PROTOCOL', 'vltava queue')
  await expectRefusal(wire.ask(deleteQueue, { groupId, topics: null }), 'NON_EMPTY_GROUP')
  second.connection.abort()
  await stage.pass(1_200)
  await wire.ask(deleteQueue, { groupId, topics: null })
  const { groupsMemoryUse, membersMemoryUse } = broker!.groups.memory
  expect([groupsMemoryUse.usedBytes, membersMemoryUse.usedBytes]).toEqual([0, 0])
  await expectRefusal(queue.describe(), 'GROUP_ID_NOT_FOUND')
  await queue.commit(null, 1)
  const ofQueues = [
    () => queue.join('w'),
    () => queue.describe(),
    () => queue.reset(0),
    () => wire.ask(deleteQueue, { groupId, topics: null }),
  ]
  for (const request of ofQueues)
    await expectRefusal(request(), 'INCONSISTENT_GROUP_PROTOCOL', 'vltava group')
})

it('Q-24: failovers and a deletion -> the largest state and the members survive, and no state epoch comes again', async () => {
  const queue = await new WiredQueue().start()
  await queue.join('w')
  const epochs = [(await queue.load()).stateEpoch, (await queue.load()).stateEpoch]
  await queue.write(epochs[1]!, 4, { snapshot: new Uint8Array(SHARE_SNAPSHOT_MAX_BYTES).fill(9) })
  const first = queue.coordinator
  first.losePower()
  await queue.follow()
  first.start()
  await queue.write(epochs[1]!, null)
  const { stateEpoch, state } = await queue.load()
  expect([state!.startOffset, state!.snapshot.length, state!.snapshot.at(-1)]).toEqual([
    4,
    SHARE_SNAPSHOT_MAX_BYTES,
    9,
  ])
  await expectRefusal(queue.reset(0), 'NON_EMPTY_GROUP')
  await queue.wire.ask(leaveQueue, { groupId, memberId: 'w' })
  await queue.wire.ask(deleteQueue, { groupId, topics: null })
  await expectRefusal(queue.write(stateEpoch, 5), 'FENCED_STATE_EPOCH')
  await expectRefusal(queue.load(), 'GROUP_ID_NOT_FOUND')
  await queue.store.untilFull()
  queue.coordinator.losePower()
  await queue.follow()
  await queue.join('w')
  expect((await queue.load()).stateEpoch).toBeGreaterThan(Math.max(stateEpoch, ...epochs))
})

it.each<[string, (queue: WiredQueue, stateEpoch: number) => Promise<unknown>]>([
  ['a write that only confirms its epoch', (queue, stateEpoch) => queue.write(stateEpoch, null)],
  ['a write in an epoch that it does not know', (queue, stateEpoch) => queue.write(stateEpoch + 9, 1)],
  ['a load that it would fence', (queue) => queue.load(0)],
])(
  'Q-02: a coordinator that is cut off gets %s -> it neither confirms nor fences',
  async (_name, request) => {
    const queue = await new WiredQueue().start()
    const { stage, coordinator, others } = queue
    await queue.join('w')
    const { stateEpoch } = await queue.load(1)
    for (const { name } of others) {
      stage.network.blockOneWay(name, coordinator.name)
      stage.network.blockOneWay(coordinator.name, name)
    }
    await expectRefusal(request(queue, stateEpoch), 'COORDINATOR_NOT_AVAILABLE')
  },
)

it('a group config changes -> the next write returns the new policy', async () => {
  const queue = await new WiredQueue({ 'group.share.delivery.count.limit': 7 }).start()
  await queue.join('w')
  const { stateEpoch, policy } = await queue.load()
  expect(policy).toMatchObject({ deliveryCountLimit: 7, lockDurationMs: 30_000, locksMax: 2_000 })
  const changes = Object.entries({
    'share.delivery.count.limit': '3',
    'share.record.lock.duration.ms': '15000',
    'share.partition.max.record.locks': '100',
  }).map(([name, value]) => ({ name, value }))
  await queue.wire.ask(alterConfigs, {
    resource: 'group',
    name: groupId,
    changes,
    validateOnly: false,
    timeoutMs: 5_000,
  })
  expect(await queue.write(stateEpoch, null)).toMatchObject({
    deliveryCountLimit: 3,
    lockDurationMs: 15_000,
    locksMax: 100,
  })
})

it("describe -> the leader's locks while its state epoch lasts, and the records that were never delivered", async () => {
  const queue = await new WiredQueue().start()
  const progress = async (): Promise<unknown> =>
    (await queue.describe()).topics[0]!.partitions.map(({ status, undeliveredCount }) => [
      status && [status.startOffset, status.acquiredCount],
      undeliveredCount,
    ])
  await queue.join('w')
  expect(await progress()).toEqual([
    [null, 10],
    [null, 0],
  ])
  const leader = await new Wire(queue.stage).connect(queue.orders.leaders[0]!)
  const topics = [{ topicId: queue.orders.id, partitions: [0] }]
  await leader.ask(shareFetch, {
    groupId,
    memberId: 'w',
    topics,
    maxRecords: 3,
    maxBytes: 10_000,
    maxWaitMs: 5_000,
    extraWaitMs: 0,
  })
  expect(await progress()).toEqual([
    [[0, 3], 7],
    [null, 0],
  ])
  await queue.wire.ask(leaveQueue, { groupId, memberId: 'w' })
  await queue.reset(8, 0)
  expect(await progress()).toEqual([
    [[8, 0], 2],
    [null, 0],
  ])
})
