// Records that leave whole clusters, on virtual time.

import { describe, expect, it } from 'vitest'
import type { Client } from '../../src/client/client.ts'
import { toVltavaError } from '../../src/model/errors.ts'
import type { SimulatedNode } from '../../src/testing/simulation/simulated-node.ts'
import { type Stage, startStage } from '../support/stage.ts'

const TOPIC = 'trimmed'
const INTERVAL_MS = 500
const SMALL = { 'segment.bytes': '16384', 'file.delete.delay.ms': '1000' }
/** Heartbeats and empty fetches are most of the work in a long stretch of virtual time. */
const RARE_HEARTBEATS = {
  'controller.quorum.heartbeat.interval.ms': 1_000,
  'controller.quorum.election.timeout.ms': 5_000,
  'replica.fetch.wait.max.ms': 2_000,
}

interface Started {
  readonly stage: Stage
  readonly client: Client
  /** The nodes' log lines about their clocks. */
  readonly ofClocks: readonly string[]
  /** Runs what clients do while virtual time goes on. */
  readonly wait: <T>(work: Promise<T>) => Promise<T>
}

async function started(
  nodes: number,
  configs: Readonly<Record<string, string>>,
  overrides: Readonly<Record<string, number>> = {},
): Promise<Started> {
  const settings = {
    'log.retention.check.interval.ms': INTERVAL_MS,
    'replica.high.watermark.checkpoint.interval.ms': 500,
    ...overrides,
  }
  const ofClocks: string[] = []
  const onTrace = (line: string): void => {
    if (line.includes(' retention-clock-')) ofClocks.push(line)
  }
  const stage = await startStage({ seed: nodes, nodes, settings, onTrace })
  const client = stage.newClient()
  const wait = <T>(work: Promise<T>): Promise<T> => stage.done(work, 120_000)
  await wait(client.admin.createTopic({ name: TOPIC, configs: { ...SMALL, ...configs } }))
  return { stage, client, ofClocks, wait }
}

/** About 2 KiB each, each in a batch of its own. */
async function fill({ client, wait }: Started, count: number): Promise<void> {
  const producer = client.producer({ batchBytes: 512 })
  const value = 'x'.repeat(2_000)
  for (let i = 0; i < count; i++) await wait(producer.send({ topic: TOPIC, value }))
  await wait(producer.close())
}

const replicas = (nodes: readonly SimulatedNode[]) =>
  nodes.flatMap(({ server }) => [...(server?.broker?.registry.hostedPartitions ?? [])])

const starts = ({ stage }: Started): number[] => replicas(stage.nodes).map(({ log }) => log.logStartOffset)

const sizes = ({ stage }: Started): number[] =>
  replicas(stage.nodes).map(({ log }) => log.logEndOffset - log.logStartOffset)

async function firstRead({ client, wait }: Started): Promise<number> {
  const consumer = client.consumer({ topic: TOPIC, from: 'beginning' })
  const { value } = await wait(consumer[Symbol.asyncIterator]().next())
  await wait(consumer.close())
  return value!.offset
}

describe('retention in a cluster', () => {
  it('retention.bytes: more is written -> all replicas drop the oldest, and consumers begin at the log start', async () => {
    const started3 = await started(3, { 'retention.bytes': '40000' })
    await fill(started3, 80)
    await started3.stage.until(() => new Set(starts(started3)).size === 1 && starts(started3)[0]! > 40)
    await started3.stage.kernel.run({ untilMs: started3.stage.nowMs + 3 * INTERVAL_MS })
    // 40,000 bytes and what is in one more segment.
    for (const records of sizes(started3)) expect(records).toBeLessThan(30)
    expect(new Set(starts(started3)).size).toBe(1)
    expect(await firstRead(started3)).toBe(starts(started3)[0])
    expect([started3.stage.failures, started3.stage.logged]).toEqual([[], []])
  })

  it('retention.ms: nothing is written any more -> everything goes, the active segment as well', async () => {
    const one = await started(1, { 'retention.ms': '5000', 'min.insync.replicas': '1' })
    await fill(one, 10)
    await one.stage.kernel.run({ untilMs: one.stage.nowMs + 3_000 })
    expect(starts(one)).toEqual([0])
    await one.stage.until(() => starts(one)[0] === 10)
    await fill(one, 1)
    expect(await firstRead(one)).toBe(10)
    expect(one.stage.failures).toEqual([])
  })

  it('log.retention.ms is set for all brokers -> every replica of an existing topic follows it', async () => {
    const three = await started(3, {})
    await fill(three, 10)
    await three.wait(
      three.client.admin.brokers.alterConfigs({ broker: null, set: { 'log.retention.ms': '2s' } }),
    )
    await three.stage.until(() => starts(three).every((offset) => offset === 10))
    expect([starts(three), three.stage.failures, three.stage.logged]).toEqual([[10, 10, 10], [], []])
  })

  it('STO-25: the clock of the leader jumps to 2100 -> nothing goes before its time', async () => {
    const one = await started(1, { 'retention.ms': '60000', 'min.insync.replicas': '1' })
    await fill(one, 10)
    await one.stage.kernel.run({ untilMs: one.stage.nowMs + 2 * INTERVAL_MS })
    one.stage.nodes[0]!.currentIncarnation!.clock.jumpWall(74 * 365 * 86_400_000)
    await one.stage.kernel.run({ untilMs: one.stage.nowMs + 50_000 })
    expect(starts(one)).toEqual([0])
    await one.stage.kernel.run({ untilMs: one.stage.nowMs + 20_000 })
    expect(starts(one)).toEqual([10])
  })
})

describe('STO-25: retention on a broker whose clock is wrong', () => {
  const MINUTE_MS = 60_000
  const RETENTION = { 'retention.ms': String(30 * MINUTE_MS) }

  const leaderOf = ({ stage }: Started): SimulatedNode =>
    stage.nodes.find(({ server }) =>
      [...(server?.broker?.registry.hostedPartitions ?? [])].some(({ leader }) => leader !== null),
    )!

  /** Stops the leader and starts it with such a clock; then it alone leads again. */
  async function restartLeader(started: Started, wallAheadMs: number): Promise<SimulatedNode> {
    const { stage, client, wait } = started
    const node = leaderOf(started)
    node.kill()
    node.clockSettings = { wallAheadMs }
    node.start()
    await stage.untilAllReady()
    await stage.until(() => starts(started).length === stage.nodes.length)
    await wait(client.admin.electLeaders({ topic: TOPIC }))
    await stage.until(() => leaderOf(started) === node)
    return node
  }

  it('it starts an hour ahead -> nothing goes early; with the clock right again it deletes what is due', async () => {
    const three = await started(3, RETENTION, RARE_HEARTBEATS)
    await fill(three, 40)
    const { stage } = three
    const node = await restartLeader(three, 60 * MINUTE_MS)
    for (let i = 0; i < 3; i++) {
      await stage.pass(5 * MINUTE_MS)
      await fill(three, 10)
    }
    expect(starts(three)).toEqual([0, 0, 0])
    expect(three.ofClocks.map((line) => line.split(' brokerTime=')[0])).toEqual([
      `${node.name} warn retention-clock-doubted reason="controllers show another time"`,
    ])
    expect(three.ofClocks[0]).toContain('brokerTime="2026-01-01T01:')
    expect(three.ofClocks[0]).toContain('"2026-01-01T00:')
    node.currentIncarnation!.clock.jumpWall(-60 * MINUTE_MS)
    await stage.pass(14 * MINUTE_MS)
    expect(starts(three)).toEqual([0, 0, 0])
    // The first 40 are 30 minutes old by now, of the others none is.
    await stage.pass(2 * MINUTE_MS)
    expect(starts(three)[0]).toBeGreaterThan(30)
    expect(starts(three)[0]).toBeLessThanOrEqual(40)
    expect(stage.failures).toEqual([])
  })
})

describe('deleteRecords', () => {
  it('REP-44: below an offset -> gone on every replica, also after all of them were killed', async () => {
    const three = await started(3, {})
    await fill(three, 30)
    const { client, wait, stage } = three
    expect(await wait(client.admin.deleteRecords({ topic: TOPIC, partition: 0, before: 13 }))).toEqual({
      logStartOffset: 13,
    })
    expect(starts(three)).toEqual([13, 13, 13])
    expect(await firstRead(three)).toBe(13)
    for (const node of stage.nodes) node.kill()
    await stage.start()
    expect(starts(three)).toEqual([13, 13, 13])
    expect(await firstRead(three)).toBe(13)
    expect(stage.failures).toEqual([])
  })

  it('to the end -> an empty log, and the next record follows', async () => {
    const three = await started(3, {})
    await fill(three, 5)
    const { client, wait } = three
    const deleted = await wait(client.admin.deleteRecords({ topic: TOPIC, partition: 0, before: 'end' }))
    expect(deleted).toEqual({ logStartOffset: 5 })
    await fill(three, 1)
    expect(await firstRead(three)).toBe(5)
  })

  it('beyond the end, a compacted topic, no such partition -> an error that says what is allowed', async () => {
    const one = await started(1, { 'cleanup.policy': 'compact', 'min.insync.replicas': '1' })
    const { client, wait } = one
    await wait(client.admin.createTopic({ name: 'plain', configs: { 'min.insync.replicas': '1' } }))
    const failing = (topic: string, partition: number, before: number) =>
      wait(client.admin.deleteRecords({ topic, partition, before })).catch(toVltavaError)
    expect(await failing('plain', 0, 1)).toMatchObject({
      code: 'OFFSET_OUT_OF_RANGE',
      message:
        'Records below offset 1 cannot be deleted: the log goes from 0 to 0, committed up to 0. Name an offset up to 0.',
    })
    expect(await failing(TOPIC, 0, 0)).toMatchObject({ code: 'POLICY_VIOLATION' })
    expect(await failing('plain', 3, 0)).toMatchObject({ code: 'UNKNOWN_TOPIC_OR_PARTITION' })
  })

  it('REP-43: a follower was away -> it goes on from where the log starts now', async () => {
    const three = await started(3, {})
    await fill(three, 5)
    const { client, wait, stage } = three
    const leader = replicas(stage.nodes).find((partition) => partition.leader !== null)!
    const away = stage.nodes.find(({ id }) => id !== leader.leader!.stateMachine.brokerId)!
    away.kill()
    await fill(three, 30)
    const deletion = client.admin.deleteRecords({
      topic: TOPIC,
      partition: 0,
      before: 20,
      timeoutMs: 100_000,
    })
    await wait(deletion)
    away.start()
    await stage.untilAllReady()
    await stage.until(
      () => starts(three).every((start) => start === 20) && sizes(three).every((size) => size === 15),
    )
    expect(stage.failures).toEqual([])
  })

  it('REP-43: the log starts inside of a batch -> a follower that begins there takes the whole batch', async () => {
    const three = await started(3, {})
    const { client, wait, stage } = three
    const producer = client.producer({ lingerMs: 50 })
    for (let round = 0; round < 3; round++) {
      const sends = Array.from({ length: 10 }, (_, i) =>
        producer.send({ topic: TOPIC, value: `${round}-${i}` }),
      )
      await wait(Promise.all(sends))
    }
    const leader = replicas(stage.nodes).find((partition) => partition.leader !== null)!
    const away = stage.nodes.find(({ id }) => id !== leader.leader!.stateMachine.brokerId)!
    away.kill()
    await wait(client.admin.deleteRecords({ topic: TOPIC, partition: 0, before: 15, timeoutMs: 100_000 }))
    await wait(producer.send({ topic: TOPIC, value: 'last' }))
    away.disk.replaceWithEmptyDisk()
    away.start()
    await stage.untilAllReady()
    await stage.until(
      () => starts(three).every((start) => start === 15) && sizes(three).every((size) => size === 16),
    )
    expect(stage.failures).toEqual([])
  })
})
