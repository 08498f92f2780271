import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { GroupCoordinator } from '../../../src/broker/groups/group-coordinator.ts'
import { json, text } from '../../../src/client/browser.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { findRunningNodes } from '../../../src/server/recovery/other-nodes.ts'
import { recoverDirectory } from '../../../src/server/recovery/recover-directory.ts'
import { DATA_DIR } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { Stage } from '../../support/stage.ts'
import { checksumsOn, imageOn, offlineEnvironment, recoverNode } from '../recovery/operator.ts'
import {
  createJsonTopic,
  failOver,
  freezePoint,
  leaderOf,
  logOn,
  recordsOf,
  setStandbyBlocked,
  sleep,
  startRegions,
  untilCopied,
  untilPoint,
  valuesOf,
} from './regions.ts'

/** A topic whose partition i is led by node i + 1. */
async function spreadTopic(stage: Stage, name: string) {
  const { admin } = stage.client
  const topic = await createJsonTopic(stage, name, { partitions: 3 })
  const moves = [0, 1, 2].map((partition) => ({
    topic: name,
    partition,
    replicas: [0, 1, 2].map((i) => ((partition + i) % 3) + 1),
  }))
  await stage.done(admin.reassignPartitions(moves))
  await stage.done(admin.electLeaders({ topic: name }))
  await stage.until(() => [0, 1, 2].every((partition) => leaderOf(stage, name, partition) === partition + 1))
  return topic
}

async function allValues(stage: Stage, topic: string): Promise<unknown[][]> {
  const found = []
  for (const partition of [0, 1, 2]) found.push(await valuesOf(stage, topic, partition))
  return found
}

/** Cuts the standby's links one after another, and then loses the region. */
async function loseRegionSlowly(stage: Stage, order: readonly number[]): Promise<void> {
  for (const id of order) {
    await stage.pass(1_700)
    setStandbyBlocked(stage, true, [id])
  }
  await stage.pass(500)
}

const ORDERS = [
  [1, 2, 3],
  [3, 1, 2],
  [2, 3, 1],
]

describe('the recovery of a standby', () => {
  it.each(ORDERS)(
    'SBY-04: its links to %i, %i and %i are cut in turn -> each transaction is whole or absent',
    async (...order) => {
      const stage = await startRegions()
      const ledger = await spreadTopic(stage, 'ledger')
      const writer = stage.newClient()
      let isStopped = false
      for (const name of ['a', 'b', 'c'])
        void (async () => {
          for (let i = 0; !isStopped; i++)
            await writer.transaction(async (tx) => {
              await sleep(stage, 30)
              for (const partition of [0, 1, 2])
                await writer.topic(ledger.name, { value: json() }).send(`${name}${i}`, { partition, tx })
            })
        })().catch(() => {})
      await loseRegionSlowly(stage, order)
      isStopped = true
      await stage.done(writer.close())
      const ends = [0, 1, 2].map((partition) => logOn(stage, 4, 'ledger', partition)!.logEndOffset)
      expect(Math.max(...ends)).toBeGreaterThan(2 * Math.min(...ends))

      await failOver(stage)
      const [first, ...others] = (await allValues(stage, 'ledger')).map((values) => values.map(String).sort())
      expect(first!.length).toBeGreaterThan(10)
      expect(others).toEqual([first, first])
      for (const partition of [0, 1, 2])
        expect(logOn(stage, 4, 'ledger', partition)!.transactions.openTransactions()).toEqual([])
    },
  )

  it.each(ORDERS)(
    'SBY-05: the same with a queue and a schedule (%i, %i, %i) -> no job is skipped, and no run is doubled',
    async (...order) => {
      const stage = await startRegions()
      const [jobs, done, ticks] = [
        await spreadTopic(stage, 'jobs'),
        await spreadTopic(stage, 'done'),
        await createJsonTopic(stage, 'ticks'),
      ]
      await stage.done(ticks.schedule('tick', 'tick', { every: '1s' }))
      await stage.done(Promise.all(Array.from({ length: 600 }, (_, i) => jobs.send(i, { partition: i % 3 }))))
      const delayed = Array.from({ length: 20 }, (_, i) => 600 + i)
      for (const i of delayed) await stage.done(jobs.send(i, { delay: `${1_000 + 300 * (i - 600)}ms` }))
      await untilPoint(stage)
      const handled = new Set<unknown>()
      jobs.work('workers', async ({ value }) => {
        await sleep(stage, 10)
        await done.send(value, { partition: ((value as number) + 1) % 3 })
        handled.add(value)
      })
      await loseRegionSlowly(stage, order)
      expect(handled.size).toBeGreaterThan(100)

      await failOver(stage)
      await stage.pass(60_000)
      const sorted = (values: unknown[][]) => (values.flat() as number[]).sort((a, b) => a - b)
      const all = Array.from({ length: 620 }, (_, i) => i)
      expect(sorted(await allValues(stage, 'jobs'))).toEqual(all)
      const outputs = sorted(await allValues(stage, 'done'))
      expect([...new Set(outputs)]).toEqual(all)
      // Had the queue lost its progress, every job before the point would have run twice.
      expect(outputs.length).toBeLessThan(640)
      const dueTimes: string[] = []
      const read = async () => {
        for await (const { headers } of ticks.records({ follow: false }))
          dueTimes.push(JSON.stringify(headers))
      }
      await stage.done(read())
      expect(dueTimes.length).toBeGreaterThan(55)
      expect(new Set(dueTimes).size).toBe(dueTimes.length)
    },
  )

  it('versions, ids, committed offsets and revoked permissions -> they carry over', async () => {
    const stage = await startRegions()
    const { client } = stage
    const accounts = client.topic('accounts', { key: text(), value: json() })
    await stage.done(accounts.create({ keyIndex: true, partitions: 1 }))
    const { version } = await stage.done(accounts.append('ada', [1], { id: 'first' }))
    const seen: unknown[] = []
    const consume = () =>
      accounts.consume('billing', ({ value }) => void seen.push(value), { from: 'beginning' })
    const worker = consume()
    await stage.until(() => seen.length === 1)
    await stage.done(worker.close())
    await stage.done(client.admin.quotas.set({ user: 'shop' }, { producer_byte_rate: 1_000_000 }))
    await freezePoint(stage)
    await stage.done(accounts.append('ada', [2], { id: 'second' }))
    await stage.done(client.admin.quotas.set({ user: 'shop' }, { producer_byte_rate: null }))
    await stage.done((await createJsonTopic(stage, 'later')).send('lost'))
    await untilCopied(stage, 'later')

    await failOver(stage)
    expect(await stage.done(accounts.append('ada', [1], { id: 'first' }))).toMatchObject({
      duplicate: true,
    })
    expect(await stage.done(accounts.append('ada', [3], { id: 'second', ifVersion: version }))).toMatchObject(
      { duplicate: false },
    )
    consume()
    await stage.until(() => seen.length === 2)
    expect(seen).toEqual([1, 3])
    expect(imageOn(stage, 4).quotas.size).toBe(0)
    expect(await valuesOf(stage, 'later')).toEqual([])
  })

  it('SBY-11: a client is ahead of the recovered log -> a named error or a reload, and no record is skipped', async () => {
    const stage = await startRegions()
    const { client } = stage
    const accounts = client.topic('accounts', { key: text(), value: json() })
    await stage.done(accounts.create({ keyIndex: true, partitions: 1, compact: true }))
    const orders = await createJsonTopic(stage, 'orders')
    await stage.done(accounts.append('ada', ['kept']))
    const table = await stage.done(accounts.table())
    const [read, handled]: [unknown[], unknown[]] = [[], []]
    const reader = (async () => {
      for await (const { value } of accounts.records({ from: 'beginning' })) read.push(value)
    })().catch((error: unknown) => error)
    const worker = accounts.consume('billing', ({ value }) => void handled.push(value), { from: 'beginning' })
    let workerError: unknown = null
    worker.done.catch((error: unknown) => (workerError = error))
    const [hasWritten, mayCommit] = [deferred<void>(), deferred<void>()]
    const open = client
      .transaction(
        async (tx) => {
          await orders.send('open at the point', { tx })
          hasWritten.resolve()
          await mayCommit.promise
        },
        { timeoutMs: 600_000 },
      )
      .catch((error: unknown) => error)
    await stage.done(hasWritten.promise)
    await freezePoint(stage)
    await stage.done(accounts.append('ada', ['lost']))
    const lost = await stage.done(accounts.append('bob', ['lost']))
    await stage.until(() => handled.length === 3 && read.length === 3)

    await failOver(stage)
    const fresh = stage.newClient().topic('accounts', { key: text(), value: json() })
    for (const key of ['c', 'd', 'e']) await stage.done(fresh.append(key, [key]))
    await expect(stage.done(accounts.get('bob', { after: lost.token }))).rejects.toMatchObject({
      code: 'TOKEN_TRUNCATED',
    })
    await expect(
      stage.done(accounts.append('bob', ['x'], { ifVersion: lost.version })),
    ).rejects.toMatchObject({ definite: true })
    mayCommit.resolve()
    expect(await stage.done(open)).toMatchObject({
      code: expect.stringMatching(/^TRANSACTION_(ABORTED|OUTCOME_UNKNOWN)$/),
    })
    await stage.done(client.transaction((tx) => orders.send('next', { tx })))
    expect(await valuesOf(stage, 'orders')).toEqual(['next'])
    expect(await stage.done(reader)).toMatchObject({ code: 'LOG_TRUNCATED' })
    await stage.until(() => table.has('e'))
    expect(Object.fromEntries(table.entries())).toEqual({ ada: 'kept', c: 'c', d: 'd', e: 'e' })
    await stage.until(() => handled.includes('e') || workerError !== null, 60_000)
    expect(workerError).toBeNull()
    expect(handled.slice(-3)).toEqual(['c', 'd', 'e'])
  })

  it('SBY-11: a worker sees the shorter log before its coordinator has removed it -> it goes on at the committed offset', async () => {
    const stage = await startRegions()
    const orders = await createJsonTopic(stage, 'orders')
    const handled: unknown[] = []
    const worker = orders.consume('billing', ({ value }) => void handled.push(value), { from: 'beginning' })
    await stage.done(orders.waitForGroup('billing', await stage.done(orders.send('kept'))))
    await freezePoint(stage)
    await stage.done(orders.send('lost'))
    await stage.until(() => handled.length === 2)
    stage.kill(1, 2, 3, 4)
    await recoverNode(stage, 4)
    const loading = vi.spyOn(GroupCoordinator.prototype, 'heartbeat').mockImplementation(() => {
      throw new VltavaError('COORDINATOR_LOAD_IN_PROGRESS')
    })
    onTestFinished(() => loading.mockRestore())
    await stage.start(4)
    await stage.done(orders.send('new'))
    await stage.pass(10_000)
    loading.mockRestore()

    await stage.until(() => handled.length === 3)
    expect(handled).toEqual(['kept', 'lost', 'new'])
    await stage.done(worker.close())
  })

  it('the old addresses drop packets -> new clients start, and a worker outlives a restart of the recovered node', async () => {
    const stage = await startRegions()
    await createJsonTopic(stage, 'orders')
    await untilPoint(stage)
    await failOver(stage)
    const clients = Array.from({ length: 6 }, () => stage.cluster.client())
    for (const { name } of clients)
      for (const id of stage.voterIds) stage.network.setLink(name, stage.node(id).name, { blocked: true })
    const topics = clients.map(({ client }) => client.topic('orders', { value: json() }))
    await stage.done(Promise.all(topics.map((topic) => topic.send('before'))))

    const seen: unknown[] = []
    topics[0]!.consume('billing', ({ value }) => void seen.push(value), { from: 'beginning' })
    await stage.until(() => seen.length === 6)
    stage.kill(4)
    await stage.pass(10_000)
    await stage.start(4)
    await stage.pass(60_000)
    await stage.done(topics[1]!.send('after'))
    await stage.until(() => seen.includes('after'))
    const { members } = await stage.done(clients[1]!.client.admin.groups.describe('billing'))
    expect(members).toHaveLength(1)
  })

  it('SBY-09: it is recovered while the link is cut -> the old nodes exit once it heals, and a client that has moved stays away', async () => {
    const stage = await startRegions()
    const { client } = stage
    const orders = await createJsonTopic(stage, 'orders')
    await untilPoint(stage)
    setStandbyBlocked(stage, true)
    await stage.pass(120_000)
    stage.kill(4)
    await recoverNode(stage, 4)
    await stage.start(4)
    await stage.done(orders.send('old region'))

    const { name, client: moved } = stage.cluster.client({ options: { bootstrapTimeoutMs: 60_000 } })
    const setReach = (ids: readonly number[]) => {
      for (const { id, name: node } of stage.nodes)
        for (const [a, b] of [
          [name, node],
          [node, name],
        ])
          stage.network.setLink(a!, b!, { blocked: !ids.includes(id) })
    }
    const ownOrders = moved.topic('orders', { value: json() })
    setReach([4])
    await stage.done(ownOrders.send('new region'))
    setReach([1, 2, 3])
    const attempts = [
      moved.admin.createTopic({ name: 'misplaced', timeoutMs: 30_000 }),
      moved.admin.deleteTopic('orders', { timeoutMs: 30_000 }),
      moved.producer({ deliveryTimeoutMs: 40_000 }).send({ topic: 'orders', value: '"misplaced"' }),
    ]
    expect((await stage.done(Promise.allSettled(attempts))).map(({ status }) => status)).toEqual([
      'rejected',
      'rejected',
      'rejected',
    ])
    expect([...imageOn(stage, 1).topicIds.keys()]).toEqual(['orders'])
    expect(logOn(stage, 1, 'orders')!.logEndOffset).toBe(1)

    setStandbyBlocked(stage, false)
    await stage.until(() => stage.failures.length === 3)
    for (const failure of stage.failures.splice(0)) expect(failure).toContain('--join')
    await stage.done(client.close())
  })

  it('SBY-10: a node of its cluster responds -> the recovery is refused, and no file changes', async () => {
    const stage = await startRegions()
    stage.kill(1, 3, 4)
    const before = await checksumsOn(stage, 4)
    const { clock, log } = offlineEnvironment(stage, 4)
    const transport = stage.network.endpoint({ name: 'operator', clock })
    const options = { findRunningNodes: findRunningNodes.bind(null, { transport, clock, log }) }

    expect((await recoverNode(stage, 4, { ...options, apply: false })).standby!.runningNodes).toEqual([2])
    expect(await checksumsOn(stage, 4)).toEqual(before)
    await expect(recoverNode(stage, 4, options)).rejects.toThrow(/Node 2 still responds.*--force/)
    await stage.start(1, 3, 4)
    await untilPoint(stage)
  })

  it('it has no point -> only --latest is accepted, and keeps every record', async () => {
    const stage = await startRegions({ startsStandbys: false })
    const { client } = stage
    await stage.done(client.admin.createTopic({ name: 'single', partitions: 3, replicationFactor: 1 }))
    const orders = await createJsonTopic(stage, 'orders')
    await stage.done(orders.send('a'))
    stage.kill(3)
    await stage.done(client.admin.standbys.add({ nodeId: 4 }))
    await stage.start(4)
    await stage.pass(10_000)
    stage.kill(1, 2, 4)

    await expect(recoverNode(stage, 4)).rejects.toThrow(/no consistent point.*--latest/)
    await expect(recoverNode(stage, 4, { keptBrokers: [1] })).rejects.toThrow('Leave out --keep-brokers')
    const report = await failOver(stage, { latest: true })
    expect(report.standby!.pointAtMs).toBeNull()
    expect(await valuesOf(stage, 'orders')).toEqual(['a'])
  })

  it('SBY-12: the power fails at each step -> the node never runs half recovered, and a repeat gives the same records', async () => {
    let onDiskChange = (): void => {}
    const onTrace = (line: string): void => {
      if (/disk #\d+ (rename|remove|truncate)/.test(line)) onDiskChange()
    }
    const stage = await startRegions({ ordinary: 1, onTrace })
    const { client } = stage
    const [orders, payments] = [
      await createJsonTopic(stage, 'orders'),
      await createJsonTopic(stage, 'payments'),
    ]
    const hasWritten = deferred<void>()
    const mayCommit = deferred<void>()
    await stage.done(orders.send('kept'))
    const open = client.transaction(async (tx) => {
      await Promise.all([orders.send('open', { tx }), payments.send('open', { tx })])
      hasWritten.resolve()
      await mayCommit.promise
    })
    await stage.done(hasWritten.promise)
    await stage.done(payments.send('kept'))
    await freezePoint(stage)
    mayCommit.resolve()
    await stage.done(open)
    await untilCopied(stage, 'orders')
    await stage.done(client.close())
    stage.kill(1, 2)
    const node = stage.node(2)

    let steps = 0
    for (let isDone = false; !isDone; steps++) {
      const rollBack = node.disk.snapshot()
      let changes = 0
      onDiskChange = () => void changes++
      const environment = offlineEnvironment(stage, 2)
      recoverDirectory(environment, { path: DATA_DIR, apply: true }).then(
        () => (isDone = true),
        (error: unknown) => stage.failures.push(String(error)),
      )
      await stage.until(() => isDone || changes > steps)
      environment.clock.halt()
      node.losePower()
      node.start()
      await stage.pass(1_000)
      if (!node.isReady) {
        for (const failure of stage.failures.splice(0)) expect(failure).toContain('was interrupted')
        stage.kill(2)
        await recoverNode(stage, 2)
        await stage.start(2)
      }
      const offsets = async (topic: string) =>
        (await recordsOf(stage, topic)).map(({ offset, value }) => `${offset} ${String(value)}`)
      expect([await offsets('orders'), await offsets('payments')], `step ${steps}`).toEqual([
        ['0 kept'],
        ['1 kept'],
      ])
      expect(['orders', 'payments'].map((topic) => logOn(stage, 2, topic)!.logEndOffset)).toEqual([3, 3])
      expect(imageOn(stage, 2).recovery!.pointEpoch).toBeDefined()
      stage.kill(2)
      rollBack()
    }
    expect(steps).toBeGreaterThan(15)
  }, 120_000)
})
