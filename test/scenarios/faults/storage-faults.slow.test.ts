// Scenarios of whole nodes whose disks misbehave. Time is virtual: the same in every run.

import { describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import type { Receipt } from '../../../src/client/common/records.ts'
import type { Producer } from '../../../src/client/producer/producer.ts'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { type Stage, startStage } from '../../support/stage.ts'

const TOPIC = 't'

interface Running {
  readonly stage: Stage
  readonly client: Client
  readonly producer: Producer
  /** Waits, while virtual time goes on. */
  readonly wait: <T>(work: Promise<T>, limitMs?: number) => Promise<T>
}

async function running(options: {
  readonly seed: number
  readonly nodes: number
  readonly settings?: Readonly<Record<string, number>>
  readonly minIsr?: number
  readonly partitions?: number
  readonly onTrace?: (line: string) => void
}): Promise<Running> {
  const stage = await startStage(options)
  const wait = <T>(work: Promise<T>, limitMs = 60_000): Promise<T> => stage.done(work, limitMs)
  const client = stage.newClient()
  const { minIsr = Math.min(2, options.nodes), partitions = 1 } = options
  await wait(
    client.admin.createTopic({
      name: TOPIC,
      partitions,
      replicationFactor: options.nodes,
      configs: { 'min.insync.replicas': String(minIsr) },
    }),
  )
  const producer = client.producer({ deliveryTimeoutMs: 60_000 })
  return { stage, client, producer, wait }
}

function send({ producer }: Running, value: string): Promise<Receipt> {
  return producer.send({ topic: TOPIC, value })
}

/** The values from the beginning on, as many as asked for. */
async function read({ client, wait }: Running, count: number): Promise<string[]> {
  const consumer = client.consumer({ topic: TOPIC, from: 'beginning' })
  const values: string[] = []
  const reading = (async () => {
    for await (const { value } of consumer) {
      values.push(new TextDecoder().decode(value!))
      if (values.length === count) break
    }
  })()
  await wait(reading)
  await wait(consumer.close())
  return values
}

function leaderOf({ stage }: Running): SimulatedNode {
  return stage.nodes.find(({ server }) =>
    [...server!.broker!.registry.hostedPartitions].some(({ leader }) => leader !== null),
  )!
}

async function passes({ stage }: Running, ms: number): Promise<void> {
  await stage.kernel.run({ untilMs: stage.nowMs + ms })
}

/** Something else fills the disk to 97 %. */
async function fill(cluster: Running, { disk: { fileSystem } }: SimulatedNode): Promise<void> {
  const { wait } = cluster
  const ballast = await wait(fileSystem.open('/ballast', 'create'))
  for (let mib = 0; mib < 4; mib++) await wait(ballast.write([new Uint8Array(2 ** 20)], mib * 2 ** 20))
  await wait(ballast.close())
  const { totalBytes, availableBytes } = await wait(fileSystem.space('/data'))
  fileSystem.capacityBytes = Math.ceil((totalBytes - availableBytes) / 0.97)
  await passes(cluster, 1_500)
}

function ignored(work: Promise<unknown>): void {
  work.catch(() => {})
}

describe('a full disk', () => {
  it('STO-16: above the limit -> produces wait, reads and elections go on; with room it goes on without a restart', async () => {
    // No record counts without all three, so that no other broker could lead instead.
    const cluster = await running({ seed: 1, nodes: 3, minIsr: 3 })
    const { stage, wait } = cluster
    await wait(send(cluster, 'a'))
    const leader = leaderOf(cluster)
    await fill(cluster, leader)
    expect(leader.server!.directory.readOnlyReason).toMatch(/9[67] % full/)
    let isSent = false
    const sending = send(cluster, 'b').then(() => {
      isSent = true
    })
    await passes(cluster, 5_000)
    expect(isSent).toBe(false)
    expect(await read(cluster, 1)).toEqual(['a'])
    expect(stage.nodes.every((node) => node.isReady)).toBe(true)
    leader.disk.fileSystem.capacityBytes = null
    await wait(sending)
    expect(await read(cluster, 2)).toEqual(['a', 'b'])
    expect(stage.failures).toEqual([])
    expect(stage.logged.filter((line) => !line.includes('disk-full'))).toEqual([])
  })

  it('STO-16: a topic without a limit fills the disk -> a forecast names it, then writes are refused and nothing is lost', async () => {
    const cluster = await running({ seed: 2, nodes: 1 })
    const { client, producer, wait } = cluster
    await wait(client.admin.alterConfigs({ topic: TOPIC, set: { 'retention.ms': '-1' } }))
    await wait(client.admin.createTopic({ name: 'limited', configs: { 'retention.ms': '86400000' } }))
    const { disk } = leaderOf(cluster)
    const { totalBytes, availableBytes } = await wait(disk.fileSystem.space('/data'))
    disk.fileSystem.capacityBytes = totalBytes - availableBytes + 8 * 2 ** 20
    const stored: string[] = []
    const store = async (): Promise<void> => {
      const value = String(stored.length).padEnd(100_000)
      await send(cluster, value)
      stored.push(value)
    }
    for (let i = 0; i < 14; i++) {
      await wait(Promise.all([store(), producer.send({ topic: 'limited', value: 'x' })]))
      await passes(cluster, 600_000)
    }
    const { problems } = await wait(client.admin.cluster.health())
    expect(problems.find(({ code }) => code === 'disk-fills-soon')?.message).toMatch(
      /in about [\d.]+ h\..* a day: t$/,
    )
    const filling = async (): Promise<void> => {
      while (stored.length < 100) await store()
    }
    await expect(wait(filling(), 600_000)).rejects.toThrow(/disk/)
    await passes(cluster, 600_000)
    expect(await read(cluster, stored.length)).toEqual(stored)
  })

  it('STO-16: the limit is raised by a setting -> records are taken at the next look, without a restart', async () => {
    const cluster = await running({ seed: 4, nodes: 3, minIsr: 3 })
    const { stage, client, wait } = cluster
    await wait(send(cluster, 'a'))
    const leader = leaderOf(cluster)
    await fill(cluster, leader)
    expect(leader.server!.directory.readOnlyReason).toMatch(/9[67] % full/)
    const sending = send(cluster, 'b')
    const set = { 'log.disk.usage.max.percent': '99' }
    await wait(client.admin.brokers.alterConfigs({ broker: leader.id, set }))
    await wait(sending, 10_000)
    expect(leader.server!.directory.readOnlyReason).toBe(null)
    expect(stage.failures).toEqual([])
  })

  it('STO-16: a follower above the limit -> leaves the in-sync set, the others acknowledge, and it comes back', async () => {
    const cluster = await running({ seed: 2, nodes: 3, settings: { 'replica.lag.time.max.ms': 2_000 } })
    const { stage, wait } = cluster
    await wait(send(cluster, 'a'))
    const leader = leaderOf(cluster)
    const follower = stage.nodes.find((node) => node !== leader)!
    const isInSync = (): boolean => {
      for (const { leader: role } of leader.server!.broker!.registry.hostedPartitions)
        if (role !== null) return role.stateMachine.isr.isr.includes(follower.id)
      return false
    }
    await fill(cluster, follower)
    await wait(send(cluster, 'b'))
    expect(isInSync()).toBe(false)
    follower.disk.fileSystem.capacityBytes = null
    await stage.until(isInSync)
    expect(stage.failures).toEqual([])
  })

  it('STO-16: no node has any room, controllers included -> nothing ends, nothing is lost, and all goes on with room', async () => {
    for (const nodes of [1, 3]) {
      const cluster = await running({
        seed: 3,
        nodes,
        settings: { 'log.journal.checkpoint.interval.ms': 100 },
      })
      const { stage, client, producer, wait } = cluster
      await wait(send(cluster, 'first'))
      for (const { disk } of stage.nodes) disk.faults = { ...HEALTHY_DISK, full: true }
      // The preallocated journal takes records until a checkpoint finds the disk full.
      await wait(send(cluster, 'a'))
      await passes(cluster, 1_000)
      let answered = 0
      const count = (): void => void answered++
      ignored(producer.send({ topic: TOPIC, value: 'b' }).then(count))
      ignored(client.admin.createTopic({ name: 'other', timeoutMs: 90_000 }).then(count, count))
      await passes(cluster, 20_000)
      expect(answered).toBe(0)
      expect(stage.failures).toEqual([])
      expect(await read(cluster, 2)).toEqual(['first', 'a'])
      for (const { disk } of stage.nodes) disk.faults = HEALTHY_DISK
      await stage.until(() => answered === 2)
      await stage.untilAllReady()
      expect(await read(cluster, 3)).toEqual(['first', 'a', 'b'])
      expect(stage.failures).toEqual([])
    }
  })
})

describe('a slow disk', () => {
  it('STO-18: the fsyncs of a leader take minutes -> its session lasts, another broker takes the write, and reads are answered', async () => {
    const cluster = await running({ seed: 4, nodes: 3, minIsr: 1 })
    const { stage, wait } = cluster
    await wait(send(cluster, 'a'))
    const leader = leaderOf(cluster)
    // How long each takes is drawn; this much longer than a run, whatever the draw.
    leader.disk.faults = { ...HEALTHY_DISK, latencyMultiplier: 10_000_000 }
    let isSent = false
    const sending = send(cluster, 'b').then(() => {
      isSent = true
    })
    const epoch = leader.server!.broker!.brokerEpoch
    await passes(cluster, 4_000)
    expect(isSent).toBe(true)
    const startMs = stage.nowMs
    expect(await read(cluster, 1)).toEqual(['a'])
    expect(stage.nowMs - startMs).toBeLessThan(2_000)
    expect(leader.isReady).toBe(true)
    expect(leader.server!.broker!.brokerEpoch).toBe(epoch)
    leader.disk.faults = HEALTHY_DISK
    leader.kill()
    leader.start()
    await wait(sending, 120_000)
    await stage.untilAllReady()
    expect(stage.failures).toEqual([])
  })
})

describe('many partitions', () => {
  it('STO-26: a start with 1,100 logs -> says how far it is, is ready only when all are open, and stops and starts anew in between', async () => {
    const lines: string[] = []
    const onTrace = (line: string): void => {
      if (line.includes('logs-opened') || line.includes('broker-unfenced')) lines.push(line)
    }
    const cluster = await running({ seed: 5, nodes: 1, partitions: 1_100, onTrace })
    const { stage, wait } = cluster
    await wait(send(cluster, 'a'))
    const [node] = stage.nodes
    await stage.until(() => node!.server!.broker!.registry.pendingLogCount === 0)
    node!.kill()
    node!.start()
    await stage.until(() => [...(node!.server?.broker?.registry.hostedPartitions ?? [])].length > 100)
    expect(node!.isReady).toBe(false)
    node!.losePower()
    lines.length = 0
    node!.start()
    await stage.untilAllReady()
    expect(lines.map((line) => / (logs-opened opened=\d+|broker-unfenced)/.exec(line)![1])).toEqual([
      'logs-opened opened=1000',
      'logs-opened opened=1100',
      'broker-unfenced',
    ])
    expect(await read(cluster, 1)).toEqual(['a'])
    expect(stage.failures).toEqual([])
  })
})
