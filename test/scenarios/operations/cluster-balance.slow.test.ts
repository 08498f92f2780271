// `admin.cluster.balance` on whole nodes: broker 4 has just joined three that hold all replicas.

import { beforeEach, describe, expect, it } from 'vitest'
import type { BalanceOptions, BalanceResult } from '../../../src/client/admin/balance/balance-cluster.ts'
import type { Admin, Client } from '../../../src/client/node.ts'
import { type Stage, startStage } from '../../support/stage.ts'

const RECORDS_PER_PARTITION = 20
/** At this rate, each partition takes about 20 s to copy. */
const SLOW = { throttleBytesPerSecond: 10_000, movesMax: 2 }

let stage: Stage
let client: Client
let admin: Admin
const done = <T>(work: Promise<T>): Promise<T> => stage.done(work, 600_000)
const balance = (options: BalanceOptions = {}): Promise<BalanceResult> => done(admin.cluster.balance(options))
const loads = async (): Promise<string[]> =>
  (await done(admin.brokers.list())).map(({ replicas, leaders }) => `${replicas}/${leaders}`)
const throttles = async (): Promise<number> =>
  (await done(admin.brokers.describeConfigs(null))).filter(({ isDefault }) => !isDefault).length

/** Starts a slow balance, and returns when its first moves are in progress. */
async function begin(of: Admin, options: BalanceOptions = {}): Promise<{ readonly ended: Promise<unknown> }> {
  let isMoving = false
  const ended = of.cluster
    .balance({
      ...SLOW,
      ...options,
      onProgress: ({ underWay }) => {
        isMoving = underWay > 0
      },
    })
    .catch((error: unknown) => error)
  await stage.until(() => isMoving)
  return { ended }
}

beforeEach(async () => {
  stage = await startStage({ seed: 1, nodes: 4, voters: 3 })
  client = stage.newClient()
  admin = client.admin
  await done(admin.brokers.cordon({ broker: 4 }))
  await done(admin.createTopic({ name: 't', partitions: 4 }))
  await done(admin.brokers.uncordon({ broker: 4 }))
  const producer = client.producer()
  for (let i = 0; i < 4 * RECORDS_PER_PARTITION; i++)
    await done(producer.send({ topic: 't', partition: i % 4, value: new Uint8Array(10_000) }))
  await done(producer.close())
})

describe('cluster balance', () => {
  it('a throttled run -> does what the dry run said, a few at a time, and a second one nothing', async () => {
    const plan = await done(admin.cluster.planBalance())
    expect(plan.brokers[3]!.after.bytes).toBeGreaterThan(3 * RECORDS_PER_PARTITION * 10_000)
    const underWay = new Set<number>()
    const startMs = stage.nowMs
    const result = await balance({
      throttleBytesPerSecond: 50_000,
      movesMax: 2,
      onProgress: (now) => underWay.add(now.underWay),
    })
    expect(result).toEqual({ ...plan, failed: [], throttle: 'removed' })
    expect(stage.nowMs - startMs).toBeGreaterThan(5_000)
    expect(Math.max(...underWay)).toBe(2)
    expect(await loads()).toEqual(Array(4).fill('3/1'))
    const { partitions } = await done(admin.describeTopic('t'))
    expect(partitions.map(({ logEndOffset }) => logEndOffset)).toEqual(Array(4).fill(RECORDS_PER_PARTITION))
    expect(await balance()).toMatchObject({ moves: [], throttle: 'none' })
  })

  it('aborted -> its moves are cancelled, and no throttle stays', async () => {
    const abort = new AbortController()
    const { ended } = await begin(admin, { signal: abort.signal })
    abort.abort()
    expect(await done(ended)).toMatchObject({ code: 'ABORTED' })
    expect([await done(admin.listReassignments()), await throttles()]).toEqual([[], 0])
  })

  it('its client is gone without cleaning up -> its moves keep their throttle, and the next run finishes the job', async () => {
    const killed = stage.newClient()
    await begin(killed.admin)
    await done(killed.close())
    const left = await done(admin.listReassignments())
    expect(left.map(({ throttleBytesPerSecond }) => throttleBytesPerSecond)).toEqual([10_000, 10_000])
    expect(await balance()).toMatchObject({ failed: [], throttle: 'none' })
    expect([await loads(), await throttles()]).toEqual([Array(4).fill('3/1'), 0])
  })

  it('an operator changes a partition meanwhile -> that change stays, and the move is reported', async () => {
    const { topic, partition, from } = (await done(admin.cluster.planBalance())).moves[2]!
    const { ended } = await begin(admin)
    const replicas = from.slice(0, 2)
    await done(admin.reassignPartitions([{ topic, partition, replicas }]))
    expect(await done(ended)).toMatchObject({
      failed: [{ topic, partition, reason: expect.stringContaining('changed') }],
    })
    expect((await done(admin.describeTopic('t'))).partitions[partition]!.replicas).toEqual(replicas)
  })

  it('the new broker dies -> the run gives up, names it, and cleans up', async () => {
    const { ended } = await begin(admin)
    stage.node(4).kill()
    expect(await done(ended)).toMatchObject({
      code: 'REASSIGNMENT_IN_PROGRESS',
      message: expect.stringContaining('down: [4]'),
    })
    expect([await done(admin.listReassignments()), await throttles()]).toEqual([[], 0])
  })

  it('a broker with replicas is down -> its partitions are skipped', async () => {
    stage.node(3).kill()
    await stage.pass(10_000)
    const { moves, skipped } = await balance(SLOW)
    expect([moves, skipped.length, await throttles()]).toEqual([[], 4, 0])
  })

  it.each([{ movesMax: 0 }, { throttleBytesPerSecond: 10 }])('%o -> INVALID_ARGUMENT', async (options) => {
    await expect(balance(options)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})
