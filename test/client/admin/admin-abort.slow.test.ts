// Every admin method with a signal, against whole nodes on virtual time.

import { getEventListeners } from 'node:events'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { Admin } from '../../../src/client/admin/admin.ts'
import { Connections } from '../../../src/client/cluster/connections.ts'
import { text } from '../../../src/index.ts'
import { Connection } from '../../../src/io/net/connection.ts'
import { type Stage, startStage } from '../../support/stage.ts'
import { watch } from '../harness.ts'
import { CHANGES, methodsOf, READS } from './admin-methods.ts'

const CALLS = Object.entries({ ...READS, ...CHANGES })
const REASON = new Error('the user left')
const REQUESTS_PER_CALL_MAX = 30

let stage: Stage
let admin: Admin
/** The names of the requests that the client has sent. */
let sent: string[]
let onSent: () => void

beforeEach(async () => {
  stage = await startStage({
    seed: 1,
    nodes: 3,
    settings: { 'offsets.topic.num.partitions': 1, 'transaction.state.log.num.partitions': 1 },
  })
  onSent = () => {}
  sent = []
  recordRequests()
  const client = stage.newClient()
  admin = client.admin
  for (const name of ['t', 'old']) await stage.done(admin.createTopic({ name, partitions: 2 }))
  await stage.done(admin.groups.reset({ group: 'g', to: 'end', topics: ['t'] }))
  await stage.done(admin.queues.reset({ queue: 'q', to: 'end', topics: ['t'] }))
  // A purge sends nothing for an empty partition.
  const sender = stage.newClient()
  await stage.done(sender.topic('t', { value: text() }).send('job'))
  await stage.done(sender.close())
  const offsets = [{ topic: 't', partition: 0, offset: 0 }]
  await stage.done(client.transaction((tx) => tx.commitOffsets('g', offsets), { transactionalId: 'x' }))
  sent = []
})

afterEach(() => {
  vi.restoreAllMocks()
  expect([...stage.failures, ...stage.logged]).toEqual([])
})

/** Nodes send requests too; the client's connections are those that its pool hands out. */
function recordRequests(): void {
  const dial = Reflect.get(Connections.prototype, 'dial')
  const request = Reflect.get(Connection.prototype, 'request')
  const ofClient = new Set<Connection>()
  vi.spyOn(Connections.prototype, 'dial').mockImplementation(async function (this: Connections, address) {
    const connection = await dial.call(this, address)
    ofClient.add(connection)
    return connection
  })
  vi.spyOn(Connection.prototype, 'request').mockImplementation(function (this: Connection, ...args) {
    const response = request.apply(this, args)
    if (ofClient.has(this)) {
      sent.push(args[0].name)
      onSent()
    }
    return response
  })
}

const isChange = (api: string): boolean =>
  !/^(count|describe|list|find|plan|read|measure|survey|verify)-|^(cluster-metadata|create-token)$/.test(api)

describe('admin calls with a signal', () => {
  it('the tables of this file -> name every method', () => {
    expect(CALLS.map(([name]) => name).toSorted()).toEqual(methodsOf(admin).toSorted())
  })

  it('already aborted -> ABORTED and definite; not a signal -> INVALID_ARGUMENT; nothing is sent', async () => {
    for (const [name, call] of CALLS) {
      const aborted = { code: 'ABORTED', definite: true, retriable: false, cause: REASON }
      await expect(call(admin, { signal: AbortSignal.abort(REASON) }), name).rejects.toMatchObject({
        ...aborted,
        message: expect.stringContaining(`${name}: the call was aborted`),
      })
      await expect(call(admin, { signal: new AbortController() as never }), name).rejects.toThrow(
        'option "signal" must be an AbortSignal',
      )
    }
    await stage.pass(1_000)
    expect(sent).toEqual([])
  })

  it('an unknown option -> INVALID_ARGUMENT with its name; nothing is sent', async () => {
    const options = { sginal: null } as never
    const refusal = { code: 'INVALID_ARGUMENT', message: expect.stringContaining('"sginal"') }
    for (const [name, call] of CALLS) await expect(call(admin, options), name).rejects.toMatchObject(refusal)
    await expect(admin.describeTopics([], options)).rejects.toMatchObject(refusal)
    expect(sent).toEqual([])
  })

  it('aborted while the cluster is down -> definite, and not sent when it is back', async () => {
    for (const node of stage.nodes) node.kill()
    await stage.pass(100)
    const controller = new AbortController()
    const calls = CALLS.map(([, call]) => watch(call(admin, { signal: controller.signal })))
    await stage.pass(1_000)
    expect(getEventListeners(controller.signal, 'abort')).toHaveLength(1)
    controller.abort(REASON)
    await stage.pass(1)
    expect(calls.map(({ error }, i) => [CALLS[i]![0], error?.code, error?.definite])).toEqual(
      CALLS.map(([name]) => [name, 'ABORTED', true]),
    )
    await stage.start()
    await stage.pass(5_000)
    expect(sent).toEqual([])
    expect((await stage.done(admin.listTopics())).map(({ name }) => name)).toEqual(['old', 't'])
  })

  it('aborted after any request -> ends at once, sends no more, and is definite unless it sent a change', async () => {
    // A balance first cancels its moves and removes its throttle, which its own tests check.
    for (const [name, call] of CALLS.filter(([one]) => one !== 'cluster.balance')) {
      let wasIndefinite = false
      for (let requests = 1; ; requests++) {
        const where = `${name} after request ${requests}`
        expect(requests, where).toBeLessThan(REQUESTS_PER_CALL_MAX)
        const controller = new AbortController()
        sent = []
        onSent = () => {
          if (sent.length === requests) controller.abort(REASON)
        }
        const outcome = watch(call(admin, { signal: controller.signal }))
        await stage.until(() => controller.signal.aborted || outcome.state !== 'pending')
        await stage.pass(0)
        expect(outcome.state, where).not.toBe('pending')
        expect(getEventListeners(controller.signal, 'abort'), where).toEqual([])
        if (!controller.signal.aborted) break
        const changes = sent.filter(isChange)
        await stage.pass(100)
        expect(sent.length, where).toBe(requests)
        if (outcome.state === 'done') {
          expect(changes, where).not.toEqual([])
          continue
        }
        expect(outcome.error, where).toMatchObject({ code: 'ABORTED', cause: REASON })
        // A change that the controller has refused had no effect.
        if (changes.length === 0 || isChange(sent.at(-1)!))
          expect(outcome.error.definite, where).toBe(changes.length === 0)
        wasIndefinite ||= !outcome.error.definite
      }
      expect(wasIndefinite, name).toBe(name in CHANGES)
    }
  })

  it('aborted while a confirmed change spreads -> resolves', async () => {
    const controller = new AbortController()
    onSent = () => {
      if (sent.at(-1) === 'cluster-metadata') controller.abort()
    }
    const created = await stage.done(admin.createTopic({ name: 'new', signal: controller.signal }))
    expect([created.partitions, sent]).toEqual([1, ['create-topic', 'cluster-metadata']])
  })

  it('aborted after the cordon of a drain -> not definite', async () => {
    const controller = new AbortController()
    onSent = () => {
      if (sent.length === 2) controller.abort()
    }
    await expect(
      stage.done(admin.brokers.drain({ broker: 3, signal: controller.signal })),
    ).rejects.toMatchObject({
      code: 'ABORTED',
      definite: false,
    })
  })
})
