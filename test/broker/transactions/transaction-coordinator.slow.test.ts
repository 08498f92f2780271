import { describe, expect, it, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { alterConfigs } from '../../../src/formats/protocol/configs.ts'
import { errorNameForCode, VltavaError } from '../../../src/model/errors.ts'
import { partitionForCoordinatorKey } from '../../../src/model/topic-name.ts'
import { servicesOf } from '../../support/stage.ts'
import { expectRefusal } from '../groups/wired-group.ts'
import { holdMarkers, moveCoordinator } from './coordinator-faults.ts'
import { transactionalId, WiredTransaction } from './wired-transaction.ts'

const DAY_MS = 86_400_000

describe.each([1, 2] as const)('markers of transaction version %d', (version) => {
  it('TX-05: a marker arrives again during the next transaction -> refused, however it comes', async () => {
    const tx = await new WiredTransaction(version).start()
    const handle = vi.spyOn(tx.leader.markers, 'handle')
    await tx.begin('a')
    await tx.end(true)
    await tx.begin('b', version === 1 ? 1 : 0)
    const [request, senderId] = handle.mock.calls[0]!
    let { sequence } = request
    const deliver = async (change = {}) => {
      const markers = [{ ...request.markers[0]!, ...change }]
      const { errors } = await tx.stage.done(
        tx.leader.markers.handle({ ...request, markers, sequence: ++sequence }, senderId),
      )
      return errors[0] && errorNameForCode(errors[0].code)
    }
    await expectRefusal(tx.stage.done(tx.leader.markers.handle(request, senderId)), 'OPERATION_NOT_ATTEMPTED')
    if (version === 2) expect(await deliver()).toBe('INVALID_PRODUCER_EPOCH')
    expect(await deliver({ coordinatorEpoch: 9 })).toBe('UNKNOWN_LEADER_EPOCH')
    const leader = tx.orders.leaders[0]!
    leader.kill()
    await tx.stage.until(() => tx.orders.leaders.length > 0)
    expect(await deliver()).toBe('FENCED_LEADER_EPOCH')
    await moveCoordinator(tx, 6 - leader.id - senderId)
    await tx.stage.pass(100)
    expect(await deliver({ leaderEpoch: tx.orders.image.leaderEpoch })).toBe('TRANSACTION_COORDINATOR_FENCED')
    expect([await tx.log(), tx.unstableOffsets]).toEqual([['a', 'COMMIT', 'b'], 1])
  })

  it('TX-06, TXN-08, TXN-14: the coordinator loses power after its decision -> the next one completes and confirms it', async () => {
    const tx = await new WiredTransaction(version).start()
    const { producer } = tx
    const release = holdMarkers(tx)
    await tx.begin('a')
    await tx.end(true)
    const next = tx.producer
    await tx.replaceCoordinator((node) => node.losePower())
    release()
    await tx.end(true, producer)
    expect([tx.producer, await tx.untilComplete(), await tx.log()]).toEqual([
      next,
      'complete-commit',
      ['a', 'COMMIT'],
    ])
  })
})

describe('the coordinator', () => {
  it('TX-11: slow markers -> the next batch waits, gets a retriable error after a while, and is never fenced', async () => {
    const tx = await new WiredTransaction().start()
    const release = holdMarkers(tx)
    await tx.begin('a')
    await tx.end(true)
    expect(await tx.write('b')).toBe('CONCURRENT_TRANSACTIONS')
    const retry = tx.send('b')
    await tx.stage.pass(300)
    release()
    expect([await tx.stage.done(retry), tx.unstableOffsets]).toEqual(['stored', 1])
  })

  it('TX-10: the write of a fencing abort fails for a while -> no marker until then, and one abort', async () => {
    const tx = await new WiredTransaction().start()
    const zombie = tx.producer
    await tx.begin('a')
    const append = vi
      .spyOn(tx.store.replicaOn(tx.coordinatorNode)!.log, 'appendAsLeader')
      .mockImplementation(() => {
        throw new VltavaError('DISK_FULL')
      })
    await expectRefusal(tx.init(), 'COORDINATOR_NOT_AVAILABLE', 'too full')
    expect(await tx.log()).toEqual(['a'])
    append.mockRestore()
    await tx.stage.pass(500)
    await tx.init()
    expect([tx.producer.producerEpoch, await tx.log()]).toEqual([2, ['a', 'ABORT']])
    expect(await tx.write('b', 1, zombie)).toBe('INVALID_PRODUCER_EPOCH')
    await expectRefusal(tx.end(true, zombie), 'PRODUCER_FENCED', 'its own id')
  })

  it.each([1, 2] as const)(
    'TX-13: version %d asks a deposed coordinator, which missed the transaction -> no verdict',
    async (version) => {
      const tx = await new WiredTransaction(version, { 'replica.lag.time.max.ms': 60_000 }).start()
      const { cluster, network } = tx.stage
      await tx.begin('a')
      await tx.end(true)
      await tx.untilComplete()
      await tx.stage.pass(100)
      const old = await tx.replaceCoordinator((node) =>
        network.partition([
          [node.name],
          cluster.nodes.filter((other) => other !== node).map(({ name }) => name),
        ]),
      )
      await tx.begin('b', version === 1 ? 1 : 0)
      const ended = servicesOf(old).transactions.end({ ...tx.producer, commit: true, version })
      await expectRefusal(tx.stage.done(ended), 'COORDINATOR_NOT_AVAILABLE')
      expect(await tx.state()).toBe('ongoing')
    },
  )

  it('TX-08: a load outlives its leadership, and another reads a compacted log -> only the second takes effect', async () => {
    const tx = await new WiredTransaction(2, { 'log.cleaner.backoff.ms': 100 }).start()
    const { stage, store, leader } = tx
    const changes = [{ name: 'segment.ms', value: '100' }]
    await stage.done(
      leader.forward(alterConfigs, {
        resource: 'topic',
        name: store.name,
        changes,
        validateOnly: false,
        timeoutMs: 5_000,
      }),
    )
    for (let i = 0; i < 8; i++) {
      await tx.end(false)
      await stage.pass(300)
    }
    await tx.begin('a')
    await stage.pass(3_000)
    expect(stage.events).toContain('log-compacted')
    const before = await stage.done(tx.coordinator.describe(transactionalId))
    const { log } = store.replicaOn(tx.orders.leaders[0]!)!
    const read = log.read.bind(log)
    const released = deferred<void>()
    vi.spyOn(log, 'read').mockImplementationOnce((range) => released.promise.then(() => read(range)))
    const first = tx.coordinatorNode.id
    await moveCoordinator(tx, leader.nodeId)
    await expectRefusal(tx.end(true), 'COORDINATOR_LOAD_IN_PROGRESS')
    await moveCoordinator(tx, first)
    await stage.pass(100)
    released.resolve()
    expect(await stage.done(tx.coordinator.describe(transactionalId))).toMatchObject({
      ...before,
      elapsedMs: expect.any(Number) as number,
    })
    await expectRefusal(stage.done(leader.transactions.describe(transactionalId)), 'NOT_COORDINATOR')
    expect(leader.transactions.memory.usedBytes).toBe(0)
  })

  it('TX-27: the topic is deleted and created again inside a transaction -> completes, and the new topic is empty', async () => {
    const tx = await new WiredTransaction().start()
    const { partition } = tx.orders
    await tx.begin('a')
    await tx.stage.done(tx.stage.newClient().admin.deleteTopic('orders'))
    const recreated = await tx.stage.createTopic({ name: 'orders', partitions: 2 })
    await expectRefusal(tx.add(), 'UNKNOWN_TOPIC_ID')
    await tx.end(true)
    tx.orders = Object.assign(recreated, { partition })
    expect([await tx.untilComplete(), await tx.log()]).toEqual(['complete-commit', []])
  })

  it.each([
    [DAY_MS, 0],
    [-DAY_MS, 0],
    [DAY_MS, 3],
    [-DAY_MS, 3],
  ])(
    'TX-28: the clocks jump by %d ms, with %d failovers -> aborted after the timeout, and within 1.5 times it',
    async (jumpMs, failovers) => {
      const tx = await new WiredTransaction().start(8_000)
      const { kernel, cluster } = tx.stage
      const startMs = kernel.nowMs
      await tx.begin('a')
      for (const node of cluster.nodes) node.currentIncarnation!.clock.jumpWall(jumpMs)
      for (let i = 0; i < failovers; i++) {
        await tx.stage.pass(2_400)
        await moveCoordinator(tx, (tx.coordinatorNode.id % 3) + 1)
      }
      expect([await tx.untilComplete(), await tx.log()]).toEqual(['complete-abort', ['a', 'ABORT']])
      expect(Math.floor((kernel.nowMs - startMs) / 4_000)).toBe(2)
      expect(tx.coordinator.counts).toEqual({ commits: 0, aborts: 1, timeouts: 1 })
      await expectRefusal(tx.end(true), 'INVALID_TXN_STATE', 'timeout of 8000 ms')
    },
  )

  it('an idle id -> expires, also for the next coordinator; an open one stays', async () => {
    const tx = await new WiredTransaction(2, {
      'transactional.id.expiration.ms': 1_000,
      'transaction.remove.expired.transaction.cleanup.interval.ms': 500,
    }).start()
    await tx.begin('a')
    const { usedBytes } = tx.coordinator.memory
    await tx.init({ transactionalId: 'idle' })
    await tx.stage.until(() => tx.coordinator.idCount === 1)
    await tx.stage.pass(100)
    expect(tx.coordinator.memory.usedBytes).toBe(usedBytes)
    await tx.replaceCoordinator()
    await expectRefusal(tx.end(false), 'INVALID_PRODUCER_ID_MAPPING', 'transactional.id.expiration.ms')
    expect([await tx.write('x'), await tx.state()]).toEqual(['INVALID_PRODUCER_ID_MAPPING', 'ongoing'])
  })

  it('a partition cannot store the deletion of many idle ids -> those of another partition still expire', async () => {
    const tx = await new WiredTransaction(2, {
      'transaction.state.log.num.partitions': 6,
      'transactional.id.expiration.ms': 1_000,
      'transaction.remove.expired.transaction.cleanup.interval.ms': 10_000,
    }).startCluster()
    const { coordinator, stage } = tx
    await stage.until(() => coordinator.loadedPartitions().length === 2)
    const healthy = coordinator.loadedPartitions().find((partition) => partition !== 0)!
    const ids = Array.from({ length: 7_000 }, (_, i) => `idle-${i}`)
    const idsOf = (partition: number) => ids.filter((id) => partitionForCoordinatorKey(id, 6) === partition)
    const request = { transactionTimeoutMs: 60_000, current: null, automatic: false }
    const inits = idsOf(0)
      .slice(0, 1_000)
      .map((id) => coordinator.initProducer({ ...request, transactionalId: id }))
    await stage.done(Promise.all(inits))
    vi.spyOn(tx.store.replicaOn(tx.coordinatorNode)!.requireLeader(), 'appendValidated').mockImplementation(
      () => {
        throw new VltavaError('DISK_FULL')
      },
    )
    await stage.until(() => coordinator.idCount === 0, 30_000)
    await tx.init({ transactionalId: idsOf(healthy)[0]! })
    expect(coordinator.idCount).toBe(1)
    await stage.until(() => coordinator.idCount === 0, 30_000)
  })

  it('SEC-44: the memory budget is used up -> new ids are refused, and existing ones go on', async () => {
    const tx = await new WiredTransaction().start()
    Object.assign(tx.coordinator.memory, { limitBytes: tx.coordinator.memory.usedBytes })
    await expectRefusal(tx.init({ transactionalId: 'other' }), 'POLICY_VIOLATION', 'Reuse transactional ids')
    await tx.begin('a')
    await tx.end(true)
    expect(await tx.untilComplete()).toBe('complete-commit')
  })

  it('a timeout of one hour -> accepted; a longer one, or 0 -> refused without fencing', async () => {
    const tx = await new WiredTransaction().start(3_600_000)
    for (const transactionTimeoutMs of [0, 3_600_001])
      await expectRefusal(
        tx.init({ transactionTimeoutMs }),
        'INVALID_TRANSACTION_TIMEOUT',
        'transaction.max.timeout.ms',
      )
    await tx.begin('a')
  })
})
