// Clients on both sides of the link to a standby.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type Client, json, type ReadFrom, text } from '../../../src/client/browser.ts'
import { Connection } from '../../../src/io/net/connection.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import type { Stage } from '../../support/stage.ts'
import { imageOn } from '../recovery/operator.ts'
import {
  addStandby,
  createJsonTopic,
  failOver,
  leaderOf,
  setStandbyBlocked,
  standbyStatus,
  startRegions,
  untilPoint,
  valuesOf,
} from './regions.ts'

const FORMAT = { key: text(), value: json() }

function clientIn(stage: Stage, rack: 'near' | 'far', bootstrapNodes = stage.voterIds) {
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
async function durationMs(stage: Stage, work: () => Promise<unknown>): Promise<number> {
  const startMs = stage.nowMs
  await stage.done(work(), 120_000)
  return stage.nowMs - startMs
}

async function readWith(stage: Stage, client: Client, options: { readFrom: ReadFrom; after?: string }) {
  const { records, brokerId } = await stage.done(client.read({ topic: 't', from: 'beginning', ...options }))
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
      const stage = await startRegions()
      await createJsonTopic(stage, 't', { configs: { 'cleanup.policy': 'compact', 'key.index': 'true' } })
      await untilPoint(stage)
      const { client, setBlocked } = clientIn(stage, 'far')
      const topic = client.topic('t', FORMAT)
      for (const count of [1, 2, 3]) {
        const { token } = await stage.done(topic.send(count, { key: 'k' }))
        expect(await readWith(stage, client, { readFrom, after: token })).toEqual({ count, brokerId: 4 })
      }
      await stage.done(topic.get('k'))
      const { token } = await stage.done(topic.send('last', { key: 'k' }))
      setBlocked(true, ...stage.voterIds)
      expect(await stage.done(topic.get('k', { readFrom, after: token }))).toMatchObject({ value: 'last' })
    },
  )

  it('a consumer, a group and a table -> go on while only the standby is in their reach', async () => {
    const stage = await startRegions()
    const writer = await createJsonTopic(stage, 't', { configs: { 'cleanup.policy': 'compact' } })
    await stage.done(writer.send('first', { key: 'k' }))
    const { client, setBlocked } = clientIn(stage, 'far')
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
    const table = await stage.done(topic.table(consumer))
    // The new topic had not reached the standby. The fallback to the leader ends with the first record after 6 s.
    await stage.pass(8_000)
    await stage.done(table.set('k', 'second'))
    expect(table.get('k')).toBe('second')
    await stage.pass(2_000)

    setBlocked(true, ...stage.voterIds)
    await stage.done(writer.send('third', { key: 'k' }))
    await stage.until(() => seen.length === 6 && table.get('k') === 'third', 1_000)
    setBlocked(false, ...stage.voterIds)
    await stage.done(Promise.all([reading, worker.close(), table.close()]))
  })

  it("'any', or 'nearest' in the main region -> never the standby, even if it is the only other copy", async () => {
    const stage = await startRegions({ ordinary: 1 })
    await stage.done((await createJsonTopic(stage, 't')).send('a'))
    await untilPoint(stage)
    const [far, near] = [clientIn(stage, 'far').client, clientIn(stage, 'near').client]
    expect(await readWith(stage, far, { readFrom: 'any' })).toEqual({ count: 1, brokerId: 1 })
    expect(await readWith(stage, near, { readFrom: 'nearest' })).toEqual({ count: 1, brokerId: 1 })
    expect(await readWith(stage, far, { readFrom: 'nearest' })).toEqual({ count: 1, brokerId: 2 })
  })

  it.each(['behind', 'down'])(
    'the standby is %s -> the leader serves, and later the standby again',
    async (fault) => {
      const stage = await startRegions()
      const writer = await createJsonTopic(stage, 't')
      await untilPoint(stage)
      const { client } = clientIn(stage, 'far')
      const seen: unknown[] = []
      const worker = client.topic('t', FORMAT).consume('g', ({ value }) => void seen.push(value), {
        from: 'beginning',
        consumer: { readFrom: 'nearest' },
      })
      await stage.done(worker.ready())
      expect((await readWith(stage, client, { readFrom: 'nearest' })).brokerId).toBe(4)
      if (fault === 'down') stage.kill(4)
      else setStandbyBlocked(stage, true)
      const { token: after } = await stage.done(writer.send('a'))
      const brokerId = leaderOf(stage, 't')
      expect(await readWith(stage, client, { readFrom: 'nearest', after })).toEqual({ count: 1, brokerId })
      await stage.until(() => seen.length === 1)

      if (fault === 'down') await stage.start(4)
      else setStandbyBlocked(stage, false)
      await stage.pass(15_000)
      await readWith(stage, client, { readFrom: 'nearest' })
      await stage.pass(1_000)
      expect(await readWith(stage, client, { readFrom: 'nearest', after })).toEqual({
        count: 1,
        brokerId: 4,
      })
      await stage.done(worker.close())
    },
  )

  it('table: an invalid readFrom -> refused', async () => {
    const stage = await startRegions({ ordinary: 1, startsStandbys: false })
    const table = stage.client.topic('t', FORMAT).table({ readFrom: 'far' as ReadFrom })
    await expect(table).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})

describe('a client in the main region', () => {
  it('SBY-03: it was connected only to the standby, whose link then stalls -> no call waits for it', async () => {
    const stage = await startRegions()
    const { client, setBlocked } = clientIn(stage, 'near', [4])
    const { admin } = client
    expect((await stage.done(admin.describeCluster())).brokers.map(({ isStandby }) => isStandby)).toEqual([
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
      expect.soft(await durationMs(stage, call), name).toBeLessThan(1_000)
  })

  it('the ordinary brokers respond with a retriable error -> the standby is not asked', async () => {
    const stage = await startRegions()
    const { admin } = clientIn(stage, 'near').client
    await stage.done(admin.describeCluster())
    const asked = refuse('list-partition-reassignments', new VltavaError('NOT_CONTROLLER'))
    await expect(stage.done(admin.listReassignments())).rejects.toMatchObject({ code: 'NOT_CONTROLLER' })
    expect(asked.size).toBe(3)
  })

  it('the link to the standby is cut -> changes that wait for all brokers still succeed', async () => {
    const stage = await startRegions()
    const { client, setBlocked } = clientIn(stage, 'near')
    setBlocked(true, 4)
    setStandbyBlocked(stage, true)
    await stage.done(
      client.admin.acls.add({ principal: 'User:a', operation: 'read', resource: 'topic', name: 't' }),
    )
    expect((await stage.done(client.admin.surveys.brokers())).map(({ error }) => error === null)).toEqual([
      true,
      true,
      true,
      false,
    ])
  })

  it('the standby was fenced, and the lost brokers use up each deadline -> it still finds the recovered node', async () => {
    const stage = await startRegions()
    await createJsonTopic(stage, 't')
    await untilPoint(stage)
    const { client, name } = stage.cluster.client({
      bootstrapNodes: stage.voterIds,
      options: { requestTimeoutMs: 8_000 },
    })
    const topic = client.topic('t', FORMAT)
    setStandbyBlocked(stage, true)
    await stage.until(() => imageOn(stage, 1).brokers.get(4)!.fenced)
    await stage.done(topic.send('lost'))
    for (const id of stage.voterIds) stage.network.partition([[name], [stage.node(id).name]])
    await failOver(stage)
    await stage.done(topic.send('new'), 120_000)
    expect(await valuesOf(stage, 't')).toEqual(['new'])
  })

  it('it has used the standby as a last resort, and the others return -> it leaves the standby', async () => {
    const stage = await startRegions()
    const { client, setBlocked } = clientIn(stage, 'near')
    const describeCluster = () => client.admin.describeCluster()
    await stage.done(describeCluster())
    setBlocked(true, ...stage.voterIds)
    await stage.done(describeCluster())
    expect(await durationMs(stage, describeCluster)).toBeLessThan(1_000)
    setBlocked(false, ...stage.voterIds)
    await stage.pass(10_000)
    await stage.done(describeCluster())
    await stage.pass(2_000)
    setBlocked(true, 4)
    expect(await durationMs(stage, describeCluster)).toBeLessThan(1_000)
  })
})

describe('standbys.list', () => {
  it.each([3_600_000, -3_600_000])(
    "SBY-08: the link is cut, and the standby's clock is off by %i ms -> the age grows on both sides",
    async (wallAheadMs) => {
      const stage = await startRegions({ startsStandbys: false })
      stage.node(4).clockSettings = { wallAheadMs }
      await addStandby(stage)
      await stage.pass(3_000)
      const [near, far] = [clientIn(stage, 'near'), clientIn(stage, 'far', [1, 2, 3, 4])]
      for (const { client } of [near, far]) {
        await stage.done(client.admin.describeCluster())
        expect((await standbyStatus(stage, client)).pointAgeMs).toBeLessThan(4_000)
      }
      const { kernel } = stage
      const cutAtMs = kernel.nowMs
      const newcomer = clientIn(stage, 'far', [1, 2, 3, 4])
      setStandbyBlocked(stage, true)
      near.setBlocked(true, 4)
      for (const side of [far, newcomer]) side.setBlocked(true, ...stage.voterIds)
      stage.node(4).currentIncarnation!.clock.jumpWall(-2 * wallAheadMs)

      for (const waitMs of [20_000, 60_000]) {
        await stage.pass(waitMs)
        for (const side of [near, far, newcomer]) {
          const askedAtMs = kernel.nowMs
          const [status] = await stage.done(side.client.admin.standbys.list(), 2_500)
          expect(status).toMatchObject({ nodeId: 4, state: 'silent' })
          expect(status!.isStale).toBe(side === near ? undefined : true)
          expect(status!.pointAgeMs).toBeGreaterThanOrEqual(askedAtMs - cutAtMs)
          expect(status!.pointAgeMs).toBeLessThan(kernel.nowMs - cutAtMs + 4_000)
        }
      }
    },
  )

  it('SBY-08: another controller is elected while the link is cut -> the age is unknown, not fresh', async () => {
    const stage = await startRegions()
    const { quorum } = stage.client.admin
    setStandbyBlocked(stage, true)
    const { leaderId } = await stage.done(quorum.describe())
    await stage.done(quorum.transferController({ nodeId: (leaderId % 3) + 1 }))
    await stage.pass(20_000)
    expect(await standbyStatus(stage, clientIn(stage, 'near').client)).toEqual({
      ...{ nodeId: 4, state: 'silent' },
      ...{ reportAgeMs: null, pointAgeMs: null, obstacle: null },
    })
  })
})
