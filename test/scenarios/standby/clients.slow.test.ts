// Clients on both sides of the link to a standby.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type Client, json, type ReadFrom, text } from '../../../src/client/browser.ts'
import { Connection } from '../../../src/io/net/connection.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { imageOn } from '../recovery/operator.ts'
import { Regions } from './regions.ts'

const FORMAT = { key: text(), value: json() }

function clientIn(regions: Regions, rack: 'near' | 'far', bootstrapNodes = regions.ordinaryIds) {
  const { stage } = regions
  const { client, name } = stage.cluster.client({ bootstrapNodes, options: { rack } })
  const setBlocked = (blocked: boolean, ...ids: readonly number[]): void => {
    for (const id of ids) {
      stage.network.setLink(name, stage.node(id).name, { blocked })
      stage.network.setLink(stage.node(id).name, name, { blocked })
    }
  }
  return { client, setBlocked }
}

/** In virtual time. */
async function durationMs(regions: Regions, work: () => Promise<unknown>): Promise<number> {
  const startMs = regions.stage.nowMs
  await regions.done(work(), 120_000)
  return regions.stage.nowMs - startMs
}

async function readWith(regions: Regions, client: Client, options: { readFrom: ReadFrom; after?: string }) {
  const { records, brokerId } = await regions.done(client.read({ topic: 't', from: 'beginning', ...options }))
  return { count: records.length, brokerId }
}

/** Makes the brokers refuse one API. Returns the addresses that were asked. */
function refuse(apiName: string, error: VltavaError): ReadonlySet<string> {
  const asked = new Set<string>()
  const request = Reflect.get(Connection.prototype, 'request')
  const spy = vi.spyOn(Connection.prototype, 'request').mockImplementation(function (
    this: Connection,
    api,
    ...rest
  ) {
    if (api.name !== apiName) return request.call(this, api, ...rest)
    asked.add(this.remoteAddress)
    return Promise.reject(error)
  })
  onTestFinished(() => spy.mockRestore())
  return asked
}

describe('reads in the region of a standby', () => {
  it.each(['nearest', 4] as const)(
    'readFrom %s with a token -> the standby serves the own write',
    async (readFrom) => {
      const regions = await Regions.start()
      await regions.topic('t', { configs: { 'cleanup.policy': 'compact', 'key.index': 'true' } })
      await regions.untilPoint()
      const { client, setBlocked } = clientIn(regions, 'far')
      const topic = client.topic('t', FORMAT)
      for (const count of [1, 2, 3]) {
        const { token } = await regions.done(topic.send(count, { key: 'k' }))
        expect(await readWith(regions, client, { readFrom, after: token })).toEqual({ count, brokerId: 4 })
      }
      await regions.done(topic.get('k'))
      const { token } = await regions.done(topic.send('last', { key: 'k' }))
      setBlocked(true, ...regions.ordinaryIds)
      expect(await regions.done(topic.get('k', { readFrom, after: token }))).toMatchObject({ value: 'last' })
    },
  )

  it('a consumer, a group and a table -> go on while only the standby is in their reach', async () => {
    const regions = await Regions.start()
    const writer = await regions.topic('t', { configs: { 'cleanup.policy': 'compact' } })
    await regions.done(writer.send('first', { key: 'k' }))
    const { client, setBlocked } = clientIn(regions, 'far')
    const topic = client.topic('t', FORMAT)
    const seen: string[] = []
    const consumer = { readFrom: 'nearest' } as const
    const worker = topic.consume('g', ({ value }) => void seen.push(`group ${String(value)}`), {
      from: 'beginning',
      consumer,
    })
    const reading = (async () => {
      for await (const { value } of topic.records({ from: 'beginning', consumer })) {
        seen.push(`plain ${String(value)}`)
        if (value === 'third') break
      }
    })()
    const table = await regions.done(topic.table(consumer))
    // The new topic had not reached the standby. The fallback to the leader ends with the first record after 6 s.
    await regions.stage.pass(8_000)
    await regions.done(table.set('k', 'second'))
    expect(table.get('k')).toBe('second')
    await regions.stage.pass(2_000)

    setBlocked(true, ...regions.ordinaryIds)
    await regions.done(writer.send('third', { key: 'k' }))
    await regions.stage.until(() => seen.length === 6 && table.get('k') === 'third', 1_000)
    setBlocked(false, ...regions.ordinaryIds)
    await regions.done(Promise.all([reading, worker.close(), table.close()]))
  })

  it("'any', or 'nearest' in the main region -> never the standby, even if it is the only other copy", async () => {
    const regions = await Regions.start({ ordinary: 1 })
    await regions.done((await regions.topic('t')).send('a'))
    await regions.untilPoint()
    const [far, near] = [clientIn(regions, 'far').client, clientIn(regions, 'near').client]
    expect(await readWith(regions, far, { readFrom: 'any' })).toEqual({ count: 1, brokerId: 1 })
    expect(await readWith(regions, near, { readFrom: 'nearest' })).toEqual({ count: 1, brokerId: 1 })
    expect(await readWith(regions, far, { readFrom: 'nearest' })).toEqual({ count: 1, brokerId: 2 })
  })

  it.each(['behind', 'down'])(
    'the standby is %s -> the leader serves, and later the standby again',
    async (fault) => {
      const regions = await Regions.start()
      const writer = await regions.topic('t')
      await regions.untilPoint()
      const { client } = clientIn(regions, 'far')
      const seen: unknown[] = []
      const worker = client.topic('t', FORMAT).consume('g', ({ value }) => void seen.push(value), {
        from: 'beginning',
        consumer: { readFrom: 'nearest' },
      })
      await regions.done(worker.ready())
      expect((await readWith(regions, client, { readFrom: 'nearest' })).brokerId).toBe(4)
      if (fault === 'down') regions.stage.kill(4)
      else regions.setBlocked(true)
      const { token: after } = await regions.done(writer.send('a'))
      const brokerId = regions.leaderOf('t')
      expect(await readWith(regions, client, { readFrom: 'nearest', after })).toEqual({ count: 1, brokerId })
      await regions.stage.until(() => seen.length === 1)

      if (fault === 'down') await regions.stage.start(4)
      else regions.setBlocked(false)
      await regions.stage.pass(15_000)
      await readWith(regions, client, { readFrom: 'nearest' })
      await regions.stage.pass(1_000)
      expect(await readWith(regions, client, { readFrom: 'nearest', after })).toEqual({
        count: 1,
        brokerId: 4,
      })
      await regions.done(worker.close())
    },
  )

  it('table: an invalid readFrom -> refused', async () => {
    const regions = await Regions.start({ ordinary: 1, startsStandbys: false })
    const table = regions.client.topic('t', FORMAT).table({ readFrom: 'far' as ReadFrom })
    await expect(table).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})

describe('a client in the main region', () => {
  it('SBY-03: it was connected only to the standby, whose link then stalls -> no call waits for it', async () => {
    const regions = await Regions.start()
    const { client, setBlocked } = clientIn(regions, 'near', [4])
    const { admin } = client
    expect((await regions.done(admin.describeCluster())).brokers.map(({ isStandby }) => isStandby)).toEqual([
      ...[undefined, undefined, undefined],
      true,
    ])
    // The standby stays unfenced, which is the worst case.
    setBlocked(true, 4)
    const topic = client.topic('t', FORMAT)
    const calls: Record<string, () => Promise<unknown>> = {
      createTopic: () => admin.createTopic({ name: 't', partitions: 3 }),
      send: () => topic.send('a'),
      transaction: () => client.transaction((tx) => topic.send('b', { tx })),
      alterConfigs: () => admin.alterConfigs({ topic: 't', set: { 'retention.ms': '-1' } }),
      describeTopic: () => admin.describeTopic('t'),
      transactions: () => admin.transactions.list(),
      groups: () => admin.groups.list(),
      balance: () => admin.cluster.planBalance(),
      drain: () => admin.brokers.drain({ broker: 1, movesMax: 0 }),
      lags: () => admin.surveys.lags(),
      logs: () => admin.surveys.logs(null),
      standbys: () => admin.standbys.list(),
      deleteTopic: () => admin.deleteTopic('t'),
    }
    for (const [name, call] of Object.entries(calls))
      expect.soft(await durationMs(regions, call), name).toBeLessThan(1_000)
  })

  it('the ordinary brokers respond with a retriable error -> the standby is not asked', async () => {
    const regions = await Regions.start()
    const { admin } = clientIn(regions, 'near').client
    await regions.done(admin.describeCluster())
    const asked = refuse('list-partition-reassignments', new VltavaError('NOT_CONTROLLER'))
    await expect(regions.done(admin.listReassignments())).rejects.toMatchObject({ code: 'NOT_CONTROLLER' })
    expect(asked.size).toBe(3)
  })

  it('the link to the standby is cut -> changes that wait for all brokers still succeed', async () => {
    const regions = await Regions.start()
    const { client, setBlocked } = clientIn(regions, 'near')
    setBlocked(true, 4)
    regions.setBlocked(true)
    await regions.done(
      client.admin.acls.add({ principal: 'User:a', operation: 'read', resource: 'topic', name: 't' }),
    )
    expect((await regions.done(client.admin.surveys.brokers())).map(({ error }) => error === null)).toEqual([
      true,
      true,
      true,
      false,
    ])
  })

  it('the standby was fenced, and the lost brokers use up each deadline -> it still finds the recovered node', async () => {
    const regions = await Regions.start()
    await regions.topic('t')
    await regions.untilPoint()
    const { client, name } = regions.stage.cluster.client({
      bootstrapNodes: regions.ordinaryIds,
      options: { requestTimeoutMs: 8_000 },
    })
    const topic = client.topic('t', FORMAT)
    regions.setBlocked(true)
    await regions.stage.until(() => imageOn(regions.stage, 1).brokers.get(4)!.fenced)
    await regions.done(topic.send('lost'))
    for (const id of regions.ordinaryIds)
      regions.stage.network.partition([[name], [regions.stage.node(id).name]])
    await regions.failOver()
    await regions.done(topic.send('new'), 120_000)
    expect(await regions.values('t')).toEqual(['new'])
  })

  it('it has used the standby as a last resort, and the others return -> it leaves the standby', async () => {
    const regions = await Regions.start()
    const { client, setBlocked } = clientIn(regions, 'near')
    const describeCluster = () => client.admin.describeCluster()
    await regions.done(describeCluster())
    setBlocked(true, ...regions.ordinaryIds)
    await regions.done(describeCluster())
    expect(await durationMs(regions, describeCluster)).toBeLessThan(1_000)
    setBlocked(false, ...regions.ordinaryIds)
    await regions.stage.pass(10_000)
    await regions.done(describeCluster())
    await regions.stage.pass(2_000)
    setBlocked(true, 4)
    expect(await durationMs(regions, describeCluster)).toBeLessThan(1_000)
  })
})

describe('standbys.list', () => {
  it.each([3_600_000, -3_600_000])(
    "SBY-08: the link is cut, and the standby's clock is off by %i ms -> the age grows on both sides",
    async (wallAheadMs) => {
      const regions = await Regions.start({ startsStandbys: false })
      regions.stage.node(4).clockSettings = { wallAheadMs }
      await regions.addStandby()
      await regions.stage.pass(3_000)
      const [near, far] = [clientIn(regions, 'near'), clientIn(regions, 'far', [1, 2, 3, 4])]
      for (const { client } of [near, far]) {
        await regions.done(client.admin.describeCluster())
        expect((await regions.status(client)).pointAgeMs).toBeLessThan(4_000)
      }
      const { kernel } = regions.stage
      const cutAtMs = kernel.nowMs
      const newcomer = clientIn(regions, 'far', [1, 2, 3, 4])
      regions.setBlocked(true)
      near.setBlocked(true, 4)
      for (const side of [far, newcomer]) side.setBlocked(true, ...regions.ordinaryIds)
      regions.stage.node(4).currentIncarnation!.clock.jumpWall(-2 * wallAheadMs)

      for (const waitMs of [20_000, 60_000]) {
        await regions.stage.pass(waitMs)
        for (const side of [near, far, newcomer]) {
          const askedAtMs = kernel.nowMs
          const [status] = await regions.done(side.client.admin.standbys.list(), 2_500)
          expect(status).toMatchObject({ nodeId: 4, state: 'silent' })
          expect(status!.isStale).toBe(side === near ? undefined : true)
          expect(status!.pointAgeMs).toBeGreaterThanOrEqual(askedAtMs - cutAtMs)
          expect(status!.pointAgeMs).toBeLessThan(kernel.nowMs - cutAtMs + 4_000)
        }
      }
    },
  )

  it('SBY-08: another controller is elected while the link is cut -> the age is unknown, not fresh', async () => {
    const regions = await Regions.start()
    const { quorum } = regions.client.admin
    regions.setBlocked(true)
    const { leaderId } = await regions.done(quorum.describe())
    await regions.done(quorum.transferController({ nodeId: (leaderId % 3) + 1 }))
    await regions.stage.pass(20_000)
    expect(await regions.status(clientIn(regions, 'near').client)).toEqual({
      ...{ nodeId: 4, state: 'silent' },
      ...{ reportAgeMs: null, pointAgeMs: null, obstacle: null },
    })
  })
})
