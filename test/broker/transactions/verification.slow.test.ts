import { describe, expect, it, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { concatBytes } from '../../../src/base/bytes.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { expectRefusal } from '../groups/wired-group.ts'
import { batchOf, WiredTransaction } from './wired-transaction.ts'

describe.each([1, 2] as const)('transaction version %d', (version) => {
  it('TX-01, TXN-06: a batch arrives after its marker -> refused, and nothing is open', async () => {
    const tx = await new WiredTransaction(version).start()
    const { producer } = tx
    await tx.begin('a')
    expect(tx.unstableOffsets).toBe(1)
    await tx.end(false)
    await tx.untilComplete()
    expect(await tx.write('late', 1, producer)).toBe(
      version === 1 ? 'TRANSACTION_ABORTABLE' : 'INVALID_PRODUCER_EPOCH',
    )
    expect([await tx.log(), tx.unstableOffsets, await tx.state()]).toEqual([
      ['a', 'ABORT'],
      0,
      'complete-abort',
    ])
  })

  it.each([false, true])(
    'TX-02: the marker overtakes the confirmation, next transaction begun: %s -> refused',
    async (beginsNext) => {
      const tx = await new WiredTransaction(version).start()
      const released = deferred<void>()
      const verify = tx.coordinator.verify.bind(tx.coordinator)
      vi.spyOn(tx.coordinator, 'verify').mockImplementationOnce((...args) =>
        verify(...args).then(() => released.promise),
      )
      await tx.add()
      const late = tx.send('late')
      await tx.stage.pass(100)
      await tx.end(false)
      await tx.untilComplete()
      if (beginsNext) await tx.begin('next')
      released.resolve()
      expect(await tx.stage.done(late)).toBe('TRANSACTION_ABORTABLE')
      expect(await tx.log()).toEqual(beginsNext ? ['ABORT', 'next'] : ['ABORT'])
    },
  )

  it('TX-03: five batches in flight, and the first verification fails -> stored in order after one more', async () => {
    const tx = await new WiredTransaction(version).start()
    const verify = vi
      .spyOn(tx.coordinator, 'verify')
      .mockRejectedValueOnce(new VltavaError('CONCURRENT_TRANSACTIONS'))
    const values = ['a', 'b', 'c', 'd', 'e']
    const sendAll = () => tx.stage.done(Promise.all(values.map((value, i) => tx.send(value, i))))
    await tx.add()
    expect(await sendAll()).toEqual(values.map(() => 'CONCURRENT_TRANSACTIONS'))
    expect(await sendAll()).toEqual(values.map(() => 'stored'))
    await tx.write('f', 5)
    expect([await tx.log(), verify.mock.calls.length]).toEqual([[...values, 'f'], 2])
  })

  it('the leader dies inside a transaction -> the next one recognises a retry, and takes the rest', async () => {
    const tx = await new WiredTransaction(version).start()
    await tx.begin('a')
    tx.orders.leaders[0]!.kill()
    await tx.stage.until(() => tx.orders.leaders.length > 0)
    expect([await tx.write('a'), await tx.write('b', 1), tx.unstableOffsets]).toEqual(['stored', 'stored', 2])
    await tx.end(true)
    await tx.untilComplete()
    expect([await tx.log(), tx.unstableOffsets]).toEqual([['a', 'b', 'COMMIT'], 0])
  })
})

describe('bad writes', () => {
  it("SEC-34: a write into another id's open transaction, or without an id -> refused", async () => {
    const tx = await new WiredTransaction().start()
    const victim = tx.producer
    await tx.begin('a')
    await tx.init({ transactionalId: 'other' })
    expect(await tx.write('x', 1, { ...victim, transactionalId: 'other' })).toBe(
      'INVALID_PRODUCER_ID_MAPPING',
    )
    expect(await tx.write('x', 1, { ...victim, transactionalId: null as never })).toBe(
      'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
    )
    const hidden = concatBytes([
      batchOf('plain', {}),
      batchOf('x', { ...victim, baseSequence: 1, isTransactional: true }),
    ])
    expect(await tx.write(hidden)).toBe('INVALID_RECORD')
    expect([await tx.write('b', 1, victim), await tx.log()]).toEqual(['stored', ['a', 'b']])
  })

  it('TX-01: a partition never added, acks=1, no producer id, no sequence or an empty id -> refused', async () => {
    const tx = await new WiredTransaction(1).start()
    expect(await tx.write('x')).toBe('TRANSACTION_ABORTABLE')
    await tx.add()
    expect(await tx.write('x', 0, { acks: 1 })).toBe('INVALID_REQUEST')
    expect(await tx.write('x', 0, { producerId: -1 })).toBe('INVALID_PRODUCER_ID_MAPPING')
    expect(await tx.write('x', -1)).toBe('INVALID_RECORD')
    expect(await tx.write('x', 0, { transactionalId: '' })).toBe('INVALID_REQUEST')
    expect(await tx.log()).toEqual([])
  })

  it('the coordinator is down -> an error that every producer retries', async () => {
    const tx = await new WiredTransaction().start()
    tx.coordinatorNode.kill()
    expect([await tx.write('a'), await tx.log()]).toEqual(['NOT_ENOUGH_REPLICAS', []])
  })

  it('the leader knows a newer coordinator epoch -> the older coordinator confirms nothing', async () => {
    const tx = await new WiredTransaction(1).start()
    await tx.add()
    const request = {
      ...tx.producer,
      ...tx.target,
      version: 1,
      coordinatorEpoch: tx.store.image.leaderEpoch + 1,
    } as const
    await expectRefusal(tx.stage.done(tx.coordinator.verify(request, [tx.target])), 'NOT_COORDINATOR')
  })
})
