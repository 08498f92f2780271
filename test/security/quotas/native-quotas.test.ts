// The clients of these tests ignore throttle times.
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { AnyApi, RequestOf } from '../../../src/formats/protocol/api.ts'
import { leaveGroup } from '../../../src/formats/protocol/groups.ts'
import { initProducerId, produce } from '../../../src/formats/protocol/produce.ts'
import { APIS } from '../../../src/formats/protocol/wire/api-table.ts'
import { Connection } from '../../../src/io/net/connection.ts'
import { Router } from '../../../src/io/net/router.ts'
import { ERRORS } from '../../../src/model/errors.ts'
import { ANONYMOUS_PRINCIPAL } from '../../../src/model/login.ts'
import { QUOTA_DEFAULT } from '../../../src/model/quotas.ts'
import { NativeQuotas } from '../../../src/security/quotas/native-quotas.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { FakeChannel } from '../../io/net/fake-channel.ts'
import { incarnationOf } from '../../io/net/test-node.ts'
import { HELD_MAX_BYTES, KeeperRig } from './keeper-rig.ts'

const BUSY = ERRORS.SERVER_BUSY.code
const RATE = 100_000

let rig: KeeperRig
let router: Router
/** The sizes of the produces that reached their handler. */
let appended: number[]
let isDiskStuck: boolean

class Caller {
  isPaused = false
  readonly channel = new FakeChannel()
  readonly connection: Connection

  constructor(principal = 'User:ann', remoteAddress = '192.0.2.1:5000') {
    const setPaused = (isPaused: boolean): void => {
      this.isPaused = isPaused
    }
    const channel = Object.assign(this.channel, { remoteAddress, setPaused })
    this.connection = new Connection({ channel, router, clock: rig.clock, log: rig.log, side: 'dialed' })
    this.connection.login = { principal, scopes: null }
  }

  call<A extends AnyApi>(api: A, body: RequestOf<A>): this {
    this.channel.deliver({ apiKey: api.key, body: api.request.encode(body) })
    return this
  }

  produce(sizes: readonly number[], acks: 0 | 1 = 1, timeoutMs = 30_000): this {
    const body = produce.request.encode({ transactionalId: null, acks, timeoutMs, partitions: [] })
    for (const size of sizes) this.channel.deliver({ kind: acks === 0 ? 2 : 0, body }, new Uint8Array(size))
    return this
  }

  /** The error codes of the answers since the last call. */
  codes(): number[] {
    return this.channel.takeFrames().map(({ errorCode }) => errorCode)
  }
}

const times = (count: number, size: number): number[] => Array.from({ length: count }, () => size)

beforeEach(() => {
  rig = new KeeperRig()
  rig.set([{ user: QUOTA_DEFAULT }, { producer_byte_rate: RATE }])
  appended = []
  isDiskStuck = false
  router = new Router(rig.log)
  router.setQuotas(new NativeQuotas(rig.keeper))
  router.handle(
    produce,
    ({ payload }) => {
      appended.push(payload.length)
      return isDiskStuck ? new Promise(() => {}) : { body: { partitions: [] } }
    },
    { quota: 'produce' },
  )
  router.handle(initProducerId, () => ({ body: { producerId: 1, expirationMs: 1 } }))
  router.handle(leaveGroup, () => ({ body: {} }), { quota: 'priority' })
})

describe('bytes of producers', () => {
  it('no quota -> no throttle time and no timer', () => {
    rig.set()
    expect(new Caller().produce([9 * RATE]).channel.takeFrames()[0]).not.toHaveProperty('throttleMs')
    expect(rig.clock.pendingTimers).toBe(0)
  })

  it('a debt -> told at once; later records wait for it in order, and other requests pass', () => {
    const ann = new Caller().produce([3 * RATE - 1, 1, 2]).call(initProducerId, {})
    expect(ann.channel.takeFrames().map(({ throttleMs }) => throttleMs)).toEqual([2_000, undefined])
    rig.clock.advance(1_990)
    expect(appended).toHaveLength(1)
    rig.clock.advance(20)
    expect([appended.slice(1), ann.codes(), rig.clock.pendingTimers]).toEqual([[1, 2], [0, 0], 0])
  })

  it('a debt -> binds a new connection of that user, but no other user and no peer', () => {
    new Caller().produce([9 * RATE]).channel.gone()
    const peer = new Caller()
    peer.connection.admitPeer({ nodeId: 2, incarnationId: incarnationOf(2) })
    const callers = [new Caller(), new Caller('User:bob'), peer]
    expect(callers.map((caller) => caller.produce([9 * RATE, 1]).codes().length)).toEqual([0, 1, 2])
  })

  it('connections that share a budget -> take turns, also one that comes just when the debt is paid', () => {
    new Caller().produce([RATE + 200, 9_001, 9_002, 9_003])
    rig.clock.advance(5)
    new Caller().produce([8_001, 8_002])
    rig.clock.advance(1_000)
    expect(appended.slice(1)).toEqual([9_001, 8_001, 9_002, 8_002, 9_003])
  })

  it('half of its timeout is over, or its connection -> never appended, so a retry makes no duplicate', () => {
    const ann = new Caller().produce([3 * RATE, 1], 1, 2_000)
    new Caller().produce([2]).channel.gone()
    rig.clock.advance(1_000)
    expect(ann.channel.takeFrames()[1]).toMatchObject({
      errorCode: BUSY,
      body: expect.stringContaining('producer_byte_rate'),
    })
    rig.clock.advance(9_000)
    expect([appended.length, rig.keeper.delayedRequests.bytes]).toEqual([1, 0])
  })

  it('SEC-40: more waits than the memory allows -> refused at once', () => {
    expect(new Caller().produce(times(12, RATE)).codes()).toEqual([0, BUSY, BUSY])
  })

  it('the quota is removed -> the waiting records go first', () => {
    const ann = new Caller().produce([99 * RATE, 1])
    rig.set()
    ann.produce([2])
    rig.clock.advance(10)
    expect(appended.slice(1)).toEqual([1, 2])
  })

  it('acks=0 -> told its backlog, paused when memory is full, and appended even after it has closed', () => {
    const ann = new Caller().produce(times(12, RATE), 0)
    expect(ann.channel.takeFrames().at(-1)).toMatchObject({ correlationId: 0, throttleMs: 11_001 })
    expect(ann.isPaused).toBe(true)
    rig.clock.advance(2_500)
    expect([ann.isPaused, appended.length]).toEqual([false, 4])
    ann.channel.gone()
    rig.clock.advance(9_000)
    expect(appended).toHaveLength(12)
  })

  it('acks=0 that no pause stops -> bounded memory, and nothing is lost', () => {
    new Caller().produce(times(40, RATE), 0)
    expect(rig.keeper.delayedRequests.bytes).toBeLessThanOrEqual(2 * HELD_MAX_BYTES)
    rig.clock.advance(40_000)
    expect(appended).toHaveLength(40)
  })

  it('acks=0, more at once than a connection has places -> the rest waits, and none is dropped', () => {
    isDiskStuck = true
    new Caller().produce([RATE, ...times(1_500, 1)], 0)
    rig.clock.advance(1_000)
    expect([appended.length, router.droppedCalls]).toEqual([768, 0])
  })
})

describe('request time', () => {
  it('a flood -> served at its rate, while a request of a member passes within 100 ms', () => {
    rig.set([{ user: 'ann' }, { request_percentage: 0.01 }])
    const ann = new Caller()
    for (let i = 0; i < 10; i++) ann.call(initProducerId, {})
    rig.clock.advance(1_100)
    expect(ann.codes()).toEqual(times(5, 0))
    ann.call(leaveGroup, { groupId: 'g', memberId: 'm', willReturn: false })
    rig.clock.advance(100)
    expect(ann.channel.takeFrames().map(({ apiKey }) => apiKey)).toEqual([leaveGroup.key])
  })

  it('slow handlers -> are charged their time, but a stall of a minute costs one second', () => {
    rig.set([{ user: 'ann' }, { request_percentage: 10 }])
    const account = rig.keeper.newAccount('User:ann', '')
    account.runAndChargeTime(() => rig.clock.advance(60_000))
    account.runAndChargeTime(() => rig.clock.advance(50))
    expect(account.throttleMs('produce')).toBe(451)
  })

  it('every API of clients -> is served by a node, with its quota class', async () => {
    const handle = vi.spyOn(Router.prototype, 'handle')
    onTestFinished(() => handle.mockRestore())
    await (await startCluster({ brokers: 1 })).stop()
    const classes = new Map(handle.mock.calls.map(([api, , options]) => [api, options?.quota ?? 'request']))
    const apis = APIS.filter(({ caller, servedBy }) => caller !== 'peer' && servedBy !== 'client')
    expect(apis.filter((api) => !classes.has(api))).toEqual([])
    const special = apis.filter((api) => classes.get(api) !== 'request')
    expect(Object.fromEntries(special.map((api) => [api.name, classes.get(api)]))).toEqual({
      produce: 'produce',
      append: 'produce',
      'cancel-delayed-job': 'produce',
      'cancel-timer': 'produce',
      'get-keys': 'read',
      fetch: 'fetch',
      read: 'read',
      hello: 'exempt',
      authenticate: 'exempt',
      'log-in': 'exempt',
      'find-coordinator': 'priority',
      'group-heartbeat': 'priority',
      'leave-group': 'priority',
      'commit-positions': 'priority',
      'find-transaction-coordinator': 'priority',
      'init-transactions': 'priority',
      'end-transaction': 'priority',
      'abort-transaction': 'priority',
      'fetch-positions': 'priority',
      'alter-quotas': 'priority',
      'share-fetch': 'fetch',
      'queue-heartbeat': 'priority',
      'leave-queue': 'priority',
      'share-acknowledge': 'priority',
      'close-share-session': 'priority',
      'reset-queue': 'priority',
    })
  })
})

describe('SEC-39: connections', () => {
  const enters = (principal: string, address: string): boolean =>
    new Caller(principal, address).call(initProducerId, {}).connection.isOpen

  it('of one address, in any spelling -> refused with the name of the limit until one closes', () => {
    const first = new Caller().call(initProducerId, {})
    rig.settings.perAddressMax = 1
    const second = new Caller('User:bob', '::ffff:192.0.2.1:6000').produce([1])
    expect(second.channel.takeFrames()).toMatchObject([
      { errorCode: BUSY, body: expect.stringContaining('max.connections.per.ip') },
    ])
    expect([second.connection.isOpen, appended, enters('User:ann', '192.0.2.2:1')]).toEqual([false, [], true])
    first.channel.gone()
    expect(enters('User:ann', '192.0.2.1:1')).toBe(true)
  })

  it('of one user -> limited, except without a login', () => {
    rig.settings.perUserMax = 1
    const principals = ['User:ann', 'User:ann', 'User:bob', ANONYMOUS_PRINCIPAL, ANONYMOUS_PRINCIPAL]
    expect(principals.map((principal) => enters(principal, 'a'))).toEqual([true, false, true, true, true])
  })

  it('an address beyond its rate -> uses up nothing of the rate of the node', () => {
    rig.settings.perSecondMax = 2
    rig.set([{ ip: QUOTA_DEFAULT }, { connection_creation_rate: 1 }])
    expect(['a', 'a', 'a', 'b', 'c'].map((address) => enters('User:ann', address))).toEqual([
      true,
      false,
      false,
      true,
      false,
    ])
    expect(rig.keeper.connectionLimits.rejections).toMatchObject({
      connection_creation_rate: 2,
      'max.connection.creation.rate': 1,
    })
    rig.clock.advance(1_000)
    expect(enters('User:ann', 'a')).toBe(true)
  })
})
