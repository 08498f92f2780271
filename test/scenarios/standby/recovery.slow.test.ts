import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { GroupCoordinator } from '../../../src/broker/groups/group-coordinator.ts'
import { json, text } from '../../../src/client/browser.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { findRunningNodes } from '../../../src/server/recovery/other-nodes.ts'
import { recoverDirectory } from '../../../src/server/recovery/recover-directory.ts'
import { DATA_DIR } from '../../../src/testing/simulation/simulated-cluster.ts'
import { checksumsOn, imageOn, offlineEnvironment, recoverNode } from '../recovery/operator.ts'
import { Regions } from './regions.ts'

/** A topic whose partition i is led by node i + 1. */
async function spreadTopic(regions: Regions, name: string) {
  const { admin } = regions.client
  const topic = await regions.topic(name, { partitions: 3 })
  const moves = [0, 1, 2].map((partition) => ({
    topic: name,
    partition,
    replicas: [0, 1, 2].map((i) => ((partition + i) % 3) + 1),
  }))
  await regions.done(admin.reassignPartitions(moves))
  await regions.done(admin.electLeaders({ topic: name }))
  await regions.stage.until(() =>
    [0, 1, 2].every((partition) => regions.leaderOf(name, partition) === partition + 1),
  )
  return topic
}

async function allValues(regions: Regions, topic: string): Promise<unknown[][]> {
  const found = []
  for (const partition of [0, 1, 2]) found.push(await regions.values(topic, partition))
  return found
}

/** Cuts the standby's links one after another, and then loses the region. */
async function loseRegionSlowly(regions: Regions, order: readonly number[]): Promise<void> {
  for (const id of order) {
    await regions.stage.pass(1_700)
    regions.setBlocked(true, [id])
  }
  await regions.stage.pass(500)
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
      const regions = await Regions.start()
      const ledger = await spreadTopic(regions, 'ledger')
      const writer = regions.stage.newClient()
      let isStopped = false
      for (const name of ['a', 'b', 'c'])
        void (async () => {
          for (let i = 0; !isStopped; i++)
            await writer.transaction(async (tx) => {
              await regions.sleep(30)
              for (const partition of [0, 1, 2])
                await writer.topic(ledger.name, { value: json() }).send(`${name}${i}`, { partition, tx })
            })
        })().catch(() => {})
      await loseRegionSlowly(regions, order)
      isStopped = true
      await regions.done(writer.close())
      const ends = [0, 1, 2].map((partition) => regions.logOn(4, 'ledger', partition)!.logEndOffset)
      expect(Math.max(...ends)).toBeGreaterThan(2 * Math.min(...ends))

      await regions.failOver()
      const [first, ...others] = (await allValues(regions, 'ledger')).map((values) =>
        values.map(String).sort(),
      )
      expect(first!.length).toBeGreaterThan(10)
      expect(others).toEqual([first, first])
      for (const partition of [0, 1, 2])
        expect(regions.logOn(4, 'ledger', partition)!.transactions.openTransactions()).toEqual([])
    },
  )

  it.each(ORDERS)(
    'SBY-05: the same with a queue and a schedule (%i, %i, %i) -> no job is skipped, and no run is doubled',
    async (...order) => {
      const regions = await Regions.start()
      const { stage } = regions
      const [jobs, done, ticks] = [
        await spreadTopic(regions, 'jobs'),
        await spreadTopic(regions, 'done'),
        await regions.topic('ticks'),
      ]
      await regions.done(ticks.schedule('tick', 'tick', { every: '1s' }))
      await regions.done(
        Promise.all(Array.from({ length: 600 }, (_, i) => jobs.send(i, { partition: i % 3 }))),
      )
      const delayed = Array.from({ length: 20 }, (_, i) => 600 + i)
      for (const i of delayed) await regions.done(jobs.send(i, { delay: `${1_000 + 300 * (i - 600)}ms` }))
      await regions.untilPoint()
      const handled = new Set<unknown>()
      jobs.work('workers', async ({ value }) => {
        await regions.sleep(10)
        await done.send(value, { partition: ((value as number) + 1) % 3 })
        handled.add(value)
      })
      await loseRegionSlowly(regions, order)
      expect(handled.size).toBeGreaterThan(100)

      await regions.failOver()
      await stage.pass(60_000)
      const sorted = (values: unknown[][]) => (values.flat() as number[]).sort((a, b) => a - b)
      const all = Array.from({ length: 620 }, (_, i) => i)
      expect(sorted(await allValues(regions, 'jobs'))).toEqual(all)
      const outputs = sorted(await allValues(regions, 'done'))
      expect([...new Set(outputs)]).toEqual(all)
      // Had the queue lost its progress, every job before the point would have run twice.
      expect(outputs.length).toBeLessThan(640)
      const dueTimes: string[] = []
      const read = async () => {
        for await (const { headers } of ticks.records({ follow: false }))
          dueTimes.push(JSON.stringify(headers))
      }
      await regions.done(read())
      expect(dueTimes.length).toBeGreaterThan(55)
      expect(new Set(dueTimes).size).toBe(dueTimes.length)
    },
  )

  it('versions, ids, committed offsets and revoked permissions -> they carry over', async () => {
    const regions = await Regions.start()
    const { client, stage } = regions
    const accounts = client.topic('accounts', { key: text(), value: json() })
    await regions.done(accounts.create({ keyIndex: true, partitions: 1 }))
    const { version } = await regions.done(accounts.append('ada', [1], { id: 'first' }))
    const seen: unknown[] = []
    const consume = () =>
      accounts.consume('billing', ({ value }) => void seen.push(value), { from: 'beginning' })
    const worker = consume()
    await stage.until(() => seen.length === 1)
    await regions.done(worker.close())
    await regions.done(client.admin.quotas.set({ user: 'shop' }, { producer_byte_rate: 1_000_000 }))
    await regions.freezePoint()
    await regions.done(accounts.append('ada', [2], { id: 'second' }))
    await regions.done(client.admin.quotas.set({ user: 'shop' }, { producer_byte_rate: null }))
    await regions.done((await regions.topic('later')).send('lost'))
    await regions.untilCopied('later')

    await regions.failOver()
    expect(await regions.done(accounts.append('ada', [1], { id: 'first' }))).toMatchObject({
      duplicate: true,
    })
    expect(
      await regions.done(accounts.append('ada', [3], { id: 'second', ifVersion: version })),
    ).toMatchObject({ duplicate: false })
    consume()
    await stage.until(() => seen.length === 2)
    expect(seen).toEqual([1, 3])
    expect(imageOn(regions.stage, 4).quotas.size).toBe(0)
    expect(await regions.values('later')).toEqual([])
  })

  it('SBY-11: a client is ahead of the recovered log -> a named error or a reload, and no record is skipped', async () => {
    const regions = await Regions.start()
    const { client, stage } = regions
    const accounts = client.topic('accounts', { key: text(), value: json() })
    await regions.done(accounts.create({ keyIndex: true, partitions: 1, compact: true }))
    const orders = await regions.topic('orders')
    await regions.done(accounts.append('ada', ['kept']))
    const table = await regions.done(accounts.table())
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
    await regions.done(hasWritten.promise)
    await regions.freezePoint()
    await regions.done(accounts.append('ada', ['lost']))
    const lost = await regions.done(accounts.append('bob', ['lost']))
    await stage.until(() => handled.length === 3 && read.length === 3)

    await regions.failOver()
    const fresh = regions.stage.newClient().topic('accounts', { key: text(), value: json() })
    for (const key of ['c', 'd', 'e']) await regions.done(fresh.append(key, [key]))
    await expect(regions.done(accounts.get('bob', { after: lost.token }))).rejects.toMatchObject({
      code: 'TOKEN_TRUNCATED',
    })
    await expect(
      regions.done(accounts.append('bob', ['x'], { ifVersion: lost.version })),
    ).rejects.toMatchObject({ definite: true })
    mayCommit.resolve()
    expect(await regions.done(open)).toMatchObject({
      code: expect.stringMatching(/^TRANSACTION_(ABORTED|OUTCOME_UNKNOWN)$/),
    })
    await regions.done(client.transaction((tx) => orders.send('next', { tx })))
    expect(await regions.values('orders')).toEqual(['next'])
    expect(await regions.done(reader)).toMatchObject({ code: 'LOG_TRUNCATED' })
    await stage.until(() => table.has('e'))
    expect(Object.fromEntries(table.entries())).toEqual({ ada: 'kept', c: 'c', d: 'd', e: 'e' })
    await stage.until(() => handled.includes('e') || workerError !== null, 60_000)
    expect(workerError).toBeNull()
    expect(handled.slice(-3)).toEqual(['c', 'd', 'e'])
  })

  it('SBY-11: a worker sees the shorter log before its coordinator has removed it -> it goes on at the committed offset', async () => {
    const regions = await Regions.start()
    const { stage } = regions
    const orders = await regions.topic('orders')
    const handled: unknown[] = []
    const worker = orders.consume('billing', ({ value }) => void handled.push(value), { from: 'beginning' })
    await regions.done(orders.waitForGroup('billing', await regions.done(orders.send('kept'))))
    await regions.freezePoint()
    await regions.done(orders.send('lost'))
    await stage.until(() => handled.length === 2)
    stage.kill(1, 2, 3, 4)
    await recoverNode(stage, 4)
    const loading = vi.spyOn(GroupCoordinator.prototype, 'heartbeat').mockImplementation(() => {
      throw new VltavaError('COORDINATOR_LOAD_IN_PROGRESS')
    })
    onTestFinished(() => loading.mockRestore())
    await stage.start(4)
    await regions.done(orders.send('new'))
    await stage.pass(10_000)
    loading.mockRestore()

    await stage.until(() => handled.length === 3)
    expect(handled).toEqual(['kept', 'lost', 'new'])
    await regions.done(worker.close())
  })

  it('the old addresses drop packets -> new clients start, and a worker outlives a restart of the recovered node', async () => {
    const regions = await Regions.start()
    const { stage } = regions
    await regions.topic('orders')
    await regions.untilPoint()
    await regions.failOver()
    const clients = Array.from({ length: 6 }, () => stage.cluster.client())
    for (const { name } of clients)
      for (const id of regions.ordinaryIds)
        stage.network.setLink(name, stage.node(id).name, { blocked: true })
    const topics = clients.map(({ client }) => client.topic('orders', { value: json() }))
    await regions.done(Promise.all(topics.map((topic) => topic.send('before'))))

    const seen: unknown[] = []
    topics[0]!.consume('billing', ({ value }) => void seen.push(value), { from: 'beginning' })
    await stage.until(() => seen.length === 6)
    stage.kill(4)
    await stage.pass(10_000)
    await stage.start(4)
    await stage.pass(60_000)
    await regions.done(topics[1]!.send('after'))
    await stage.until(() => seen.includes('after'))
    const { members } = await regions.done(clients[1]!.client.admin.groups.describe('billing'))
    expect(members).toHaveLength(1)
  })

  it('SBY-09: it is recovered while the link is cut -> the old nodes exit once it heals, and a client that has moved stays away', async () => {
    const regions = await Regions.start()
    const { stage, client } = regions
    const orders = await regions.topic('orders')
    await regions.untilPoint()
    regions.setBlocked(true)
    await stage.pass(120_000)
    stage.kill(4)
    await recoverNode(stage, 4)
    await stage.start(4)
    await regions.done(orders.send('old region'))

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
    await regions.done(ownOrders.send('new region'))
    setReach([1, 2, 3])
    const attempts = [
      moved.admin.createTopic({ name: 'misplaced', timeoutMs: 30_000 }),
      moved.admin.deleteTopic('orders', { timeoutMs: 30_000 }),
      moved.producer({ deliveryTimeoutMs: 40_000 }).send({ topic: 'orders', value: '"misplaced"' }),
    ]
    expect((await regions.done(Promise.allSettled(attempts))).map(({ status }) => status)).toEqual([
      'rejected',
      'rejected',
      'rejected',
    ])
    expect([...imageOn(stage, 1).topicIds.keys()]).toEqual(['orders'])
    expect(regions.logOn(1, 'orders')!.logEndOffset).toBe(1)

    regions.setBlocked(false)
    await stage.until(() => stage.failures.length === 3)
    for (const failure of stage.failures.splice(0)) expect(failure).toContain('--join')
    await regions.done(client.close())
  })

  it('SBY-10: a node of its cluster responds -> the recovery is refused, and no file changes', async () => {
    const regions = await Regions.start()
    const { stage } = regions
    stage.kill(1, 3, 4)
    const before = await checksumsOn(stage, 4)
    const { clock, log } = offlineEnvironment(stage, 4)
    const transport = stage.network.endpoint({ name: 'operator', clock })
    const options = { findRunningNodes: findRunningNodes.bind(null, { transport, clock, log }) }

    expect((await recoverNode(stage, 4, { ...options, apply: false })).standby!.runningNodes).toEqual([2])
    expect(await checksumsOn(stage, 4)).toEqual(before)
    await expect(recoverNode(stage, 4, options)).rejects.toThrow(/Node 2 still responds.*--force/)
    await stage.start(1, 3, 4)
    await regions.untilPoint()
  })

  it('it has no point -> only --latest is accepted, and keeps every record', async () => {
    const regions = await Regions.start({ startsStandbys: false })
    const { client, stage } = regions
    await regions.done(client.admin.createTopic({ name: 'single', partitions: 3, replicationFactor: 1 }))
    const orders = await regions.topic('orders')
    await regions.done(orders.send('a'))
    stage.kill(3)
    await regions.done(client.admin.standbys.add({ nodeId: 4 }))
    await stage.start(4)
    await regions.stage.pass(10_000)
    stage.kill(1, 2, 4)

    await expect(recoverNode(stage, 4)).rejects.toThrow(/no consistent point.*--latest/)
    await expect(recoverNode(stage, 4, { keptBrokers: [1] })).rejects.toThrow('Leave out --keep-brokers')
    const report = await regions.failOver({ latest: true })
    expect(report.standby!.pointAtMs).toBeNull()
    expect(await regions.values('orders')).toEqual(['a'])
  })

  it('SBY-12: the power fails at each step -> the node never runs half recovered, and a repeat gives the same records', async () => {
    let onDiskChange = (): void => {}
    const onTrace = (line: string): void => {
      if (/disk #\d+ (rename|remove|truncate)/.test(line)) onDiskChange()
    }
    const regions = await Regions.start({ ordinary: 1, onTrace })
    const { client, stage } = regions
    const [orders, payments] = [await regions.topic('orders'), await regions.topic('payments')]
    const hasWritten = deferred<void>()
    const mayCommit = deferred<void>()
    await regions.done(orders.send('kept'))
    const open = client.transaction(async (tx) => {
      await Promise.all([orders.send('open', { tx }), payments.send('open', { tx })])
      hasWritten.resolve()
      await mayCommit.promise
    })
    await regions.done(hasWritten.promise)
    await regions.done(payments.send('kept'))
    await regions.freezePoint()
    mayCommit.resolve()
    await regions.done(open)
    await regions.untilCopied('orders')
    await regions.done(client.close())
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
        (await regions.records(topic)).map(({ offset, value }) => `${offset} ${String(value)}`)
      expect([await offsets('orders'), await offsets('payments')], `step ${steps}`).toEqual([
        ['0 kept'],
        ['1 kept'],
      ])
      expect(['orders', 'payments'].map((topic) => regions.logOn(2, topic)!.logEndOffset)).toEqual([3, 3])
      expect(imageOn(stage, 2).recovery!.pointEpoch).toBeDefined()
      stage.kill(2)
      rollBack()
    }
    expect(steps).toBeGreaterThan(15)
  }, 120_000)
})
