import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { errorOf, never } from '../../support/promises.ts'
import { Requests } from '../requests.ts'
import { refund, valuesOf, withTransactions } from '../shop.ts'
import { committedBy, copyOffset, offsetsBelow, start } from './exactly-once-worker.ts'

describe('attempts', () => {
  it(
    'a record backs off while later ones finish -> only the prefix is written, and no transaction is open',
    withTransactions({}, async (shop, sim) => {
      await shop.fill('abcb'.split(''))
      const worker = start(
        shop.client,
        async ({ offset, attempt, tx }) => {
          await tx.send(refund(`${offset}.${attempt}`))
          if (offset === 1 && attempt === 1) throw new Error('busy')
        },
        { concurrency: 4, retry: { backoff: '20s' } },
      )
      await sim.sleep(3_000)
      await shop.producer.send(refund('plain'))
      expect([committedBy(worker), await valuesOf(shop.client)]).toEqual([1, ['0.1', 'plain']])
      await sim.until(() => committedBy(worker) === 4)
      expect(await valuesOf(shop.client, 'refunds', 'read_uncommitted')).toEqual([
        '0.1',
        'plain',
        '1.2',
        '2.1',
        '3.1',
      ])
    }),
  )

  it(
    'the last attempt fails without deadLetter -> the worker commits the prefix, and its successor the rest',
    withTransactions({}, async (shop, sim) => {
      await shop.fill(4)
      const failing = start(
        shop.client,
        async (record) => {
          await copyOffset(record)
          if (record.offset === 2) throw new Error('no')
        },
        { concurrency: 4 },
      )
      expect([(await errorOf(failing.done))?.code, await valuesOf(shop.client)]).toEqual([
        'HANDLER_FAILED',
        ['0', '1'],
      ])
      const next = start(shop.client)
      await sim.until(() => committedBy(next) === 4)
      expect(await valuesOf(shop.client)).toEqual(offsetsBelow(4))
    }),
  )
})

describe('changes of the owner', () => {
  it(
    'a zombie that has not noticed its removal finishes a record -> its output is aborted',
    withTransactions({}, async (shop, sim) => {
      const gate = deferred<void>()
      const zombie = start(sim.client(), ({ tx }) => gate.promise.then(() => tx.send(refund('zombie'))))
      await zombie.ready()
      await shop.fill(1)
      const { memberId } = zombie.health()
      new Requests().interceptors.set('group-heartbeat', (send, body) =>
        body['memberId'] === memberId ? never() : send(),
      )
      const successor = start(sim.client())
      await sim.until(() => committedBy(successor) === 1)
      gate.resolve()
      await sim.until(() => zombie.health().lastError?.code === 'UNKNOWN_MEMBER_ID')
      expect(await valuesOf(shop.client)).toEqual(['0'])
    }),
  )

  it(
    'a commit arrives after its worker was replaced -> the successor waits for it, and repeats nothing',
    withTransactions({}, async (shop, sim) => {
      const gate = deferred<void>()
      const zombie = start(sim.client(), copyOffset, {
        exactlyOnce: { transactionalId: 'zombie', timeout: '1h' },
      })
      await sim.until(() => zombie.health().partitions[0]?.committed === 0)
      const requests = new Requests()
      requests.interceptors.set('end-transaction', (send, body) =>
        body['transactionalId'] === 'zombie' ? gate.promise.then(() => send()) : send(),
      )
      await shop.fill(2)
      await sim.sleep(1_000)
      expect(await valuesOf(shop.client, 'refunds', 'read_uncommitted')).toEqual(['0', '1'])
      const { memberId } = zombie.health()
      requests.interceptors.set('group-heartbeat', (send, body) =>
        body['memberId'] === memberId ? never() : send(),
      )
      const successor = start(sim.client())
      await sim.sleep(90_000)
      const { members } = await shop.client.admin.groups.describe('billing')
      expect(members).toMatchObject([{ memberId: successor.health().memberId }])
      gate.resolve()
      await shop.fill(1)
      await sim.until(() => committedBy(successor) === 3)
      expect(await valuesOf(shop.client)).toEqual(offsetsBelow(3))
    }),
  )
})
