import { describe, expect, it, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import type { BrokerNode } from '../../../src/broker/broker-node.ts'
import { Peers } from '../../../src/broker/cluster/peers.ts'
import {
  abortHangingTransaction,
  findHangingTransactions,
  identifyLocally,
  type TransactionAdminContext,
} from '../../../src/broker/transactions/hanging-transactions.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { withLostMarkers } from '../../client/admin/held-transaction.ts'
import { servicesOf } from '../../support/stage.ts'
import { transactionalId, WiredTransaction } from './wired-transaction.ts'

function optionsOf(services: BrokerNode, connectPeer = services.peers.connect): TransactionAdminContext {
  const newestImage = () => services.newestImage
  const peers = new Peers(services.environment.clock, connectPeer, newestImage)
  const { context, maintenance, transactions, markers } = services
  return { ...context, clockCheck: maintenance.clockCheck, transactions, markers, peers }
}

const abort = (tx: WiredTransaction, leader = optionsOf(tx.leader)) =>
  abortHangingTransaction(leader, { ...tx.target, firstOffset: 0 })
const find = async (tx: WiredTransaction, leader = optionsOf(tx.leader)) =>
  (await findHangingTransactions(leader, () => true)).transactions

async function begun(version: 1 | 2): Promise<WiredTransaction> {
  const tx = await new WiredTransaction(version).start()
  await tx.begin('a')
  return tx
}

const commit = (tx: WiredTransaction) => tx.end(true).then(() => tx.untilComplete())

describe.each([1, 2] as const)('hanging transactions of version %d', (version) => {
  it('ongoing, or committed with its marker in flight -> not listed, and the abort is refused', async () => {
    const tx = await begun(version)
    vi.spyOn(tx.leader.markers, 'write').mockRejectedValue(new VltavaError('NOT_ENOUGH_REPLICAS'))
    for (const state of ['ongoing', 'prepare-commit']) {
      if (state !== 'ongoing') await tx.end(true)
      expect([await tx.state(), await tx.stage.done(find(tx))]).toEqual([state, []])
      await expect(tx.stage.done(abort(tx))).rejects.toMatchObject({ code: 'INVALID_TXN_STATE' })
    }
  })

  it('its producer has a new transaction elsewhere -> hanging all the same, and only it is aborted', async () => {
    const tx = await begun(version)
    await withLostMarkers(tx.leader, () => commit(tx))
    const partitions = [{ ...tx.target, partition: 1 - tx.target.partition }]
    await tx.stage.done(tx.coordinator.addPartitions({ ...tx.producer, partitions }))
    expect(await tx.stage.done(find(tx))).toMatchObject([{ topic: 'orders', firstOffset: 0 }])
    expect(await tx.stage.done(abort(tx))).toBe(true)
    expect([await tx.log(), tx.unstableOffsets, await tx.state()]).toEqual([['a', 'ABORT'], 0, 'ongoing'])
  })

  it('its producer writes again after the coordinator denied it -> the abort is refused', async () => {
    const tx = await begun(version)
    await withLostMarkers(tx.leader, () => commit(tx))
    const denial = deferred<unknown>()
    const aborting = abort(
      tx,
      optionsOf(tx.leader, async () => ({ request: () => denial.promise }) as never),
    )
    await tx.begin('b', version === 1 ? 1 : 0)
    denial.resolve({ body: { transactionalIds: [null] } })
    await expect(aborting).rejects.toMatchObject({ code: 'INVALID_TXN_STATE' })
  })
})

describe('the check for hanging transactions', () => {
  it('the transaction ends while the coordinator is being asked -> neither listed nor aborted', async () => {
    const tx = await begun(2)
    const released = deferred<void>()
    const slow = optionsOf(tx.leader, (id) => released.promise.then(() => tx.leader.peers.connect(id)))
    const results = Promise.all([find(tx, slow), abort(tx, slow)])
    await commit(tx)
    released.resolve()
    expect([await tx.stage.done(results), await tx.log()]).toEqual([
      [[], false],
      ['a', 'COMMIT'],
    ])
  })

  it('the coordinator is outdated or dead -> an error instead of a verdict', async () => {
    const tx = await begun(2)
    const newer = [{ partition: 0, leaderEpoch: tx.store.image.leaderEpoch + 1 }]
    expect(() => identifyLocally(optionsOf(servicesOf(tx.coordinatorNode)), [], newer)).toThrow(
      'has not loaded',
    )
    tx.coordinatorNode.kill()
    const refused = { reason: { code: 'COORDINATOR_NOT_AVAILABLE' } }
    expect(await tx.stage.done(Promise.allSettled([find(tx), abort(tx)]))).toMatchObject([refused, refused])
  })
})

it('a listing of 200,000 ids in the worst order -> the first page', async () => {
  const tx = await begun(2)
  const view = await tx.stage.done(tx.coordinator.describe(transactionalId))
  const ids = Array.from({ length: 200_000 }, (_, i) => String(999_999 - i))
  vi.spyOn(tx.coordinator, 'list').mockResolvedValue(ids.map((id) => ({ ...view, transactionalId: id })))
  const { transactions, hasMore } = await tx.stage.done(
    tx.stage.newClient().admin.transactions.list({ all: true }),
  )
  expect([transactions.map((one) => one.transactionalId), hasMore]).toEqual([
    ids.slice(-1_000).reverse(),
    true,
  ])
})

it.each([1, 2] as const)(
  'version %i: an abort of the transaction that was described -> spares the next one of its producer',
  async (version) => {
    const tx = await begun(version)
    const { transactions } = tx.stage.newClient().admin
    const describeIt = () => tx.stage.done(transactions.describe(transactionalId))
    const first = await describeIt()
    await commit(tx)
    await tx.begin('b', version === 1 ? 1 : 0)
    const second = await describeIt()
    expect(second.producerEpoch - first.producerEpoch).toBe(version - 1)
    expect(await tx.stage.done(transactions.abort(transactionalId, { only: first }))).toBe(false)
    expect((await describeIt()).state).toBe('ongoing')
    expect(await tx.stage.done(transactions.abort(transactionalId, { only: second }))).toBe(true)
    expect(await tx.log()).toEqual(['a', 'COMMIT', 'b', 'ABORT'])
  },
)

it('an abort of a transaction that was described without its start, as by 0.6.0 -> refused', async () => {
  const tx = await begun(2)
  const { transactions } = tx.stage.newClient().admin
  const only = { ...(await tx.stage.done(transactions.describe(transactionalId))), startedAtMs: undefined }
  await expect(tx.stage.done(transactions.abort(transactionalId, { only }))).rejects.toMatchObject({
    code: 'UNSUPPORTED_VERSION',
  })
  expect(await tx.log()).toEqual(['a'])
})

it('an abort by id with an unknown outcome -> reported as such, and not repeated', async () => {
  const tx = await begun(2)
  const spy = vi.spyOn(tx.coordinator, 'abort').mockRejectedValue(new VltavaError('NOT_COORDINATOR'))
  const aborting = tx.stage.newClient().admin.transactions.abort(transactionalId)
  await expect(tx.stage.done(aborting)).rejects.toMatchObject({
    definite: false,
    message: expect.stringContaining('not confirmed'),
  })
  expect(spy).toHaveBeenCalledTimes(1)
})
