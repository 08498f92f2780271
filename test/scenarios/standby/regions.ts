// A cluster on virtual time whose last nodes are standbys in another region.

import { expect } from 'vitest'
import { json, text } from '../../../src/client/browser.ts'
import type { Client } from '../../../src/client/client.ts'
import type { PartitionLog } from '../../../src/io/storage/partition-log/partition-log.ts'
import { partitionKey } from '../../../src/model/ids.ts'
import type { StandbyStatus } from '../../../src/model/standby/standby-status.ts'
import type { RecoverOptions } from '../../../src/server/recovery/recover-directory.ts'
import type { NetworkLinkState } from '../../../src/testing/network/network-context.ts'
import { DATA_DIR, PORT } from '../../../src/testing/simulation/simulated-cluster.ts'
import { Stage, type StageOptions } from '../../support/stage.ts'
import { FEW_INTERNAL_PARTITIONS, imageOn, recoverNode } from '../recovery/operator.ts'

interface RegionsOptions extends Omit<StageOptions, 'nodes' | 'voters'> {
  /** Default 3. */
  readonly ordinary?: number
  /** Default 1. */
  readonly standbys?: number
  /** Default true. Otherwise the standbys are neither added nor started. */
  readonly startsStandbys?: boolean
}

export const POINT_INTERVAL_MS = 1_000

/** Retention and compaction run all the time. */
export const EAGER_CLEANUP = { 'log.retention.check.interval.ms': 200, 'log.cleaner.backoff.ms': 200 }
export const SMALL_SEGMENTS = { 'segment.bytes': '16384' }
export const COMPACTED = {
  ...SMALL_SEGMENTS,
  'cleanup.policy': 'compact',
  'min.cleanable.dirty.ratio': '0.01',
  'delete.retention.ms': '0',
}

/** Three of these fill a small segment. */
export const large = (value: string): string => value.padEnd(5_000)

export class Regions {
  readonly stage: Stage
  readonly ordinaryIds: readonly number[]
  /** The first one. */
  readonly standbyId: number
  /** It runs among the ordinary nodes, and knows all addresses. */
  readonly client: Client

  private constructor(stage: Stage, ordinary: number) {
    this.stage = stage
    this.ordinaryIds = Array.from({ length: ordinary }, (_, i) => i + 1)
    this.standbyId = ordinary + 1
    this.client = this.stage.newClient()
  }

  static async start({ ordinary = 3, standbys = 1, startsStandbys = true, ...options }: RegionsOptions = {}) {
    const settings = {
      ...FEW_INTERNAL_PARTITIONS,
      'standby.point.interval.ms': POINT_INTERVAL_MS,
      ...options.settings,
    }
    const stage = new Stage({
      seed: 1,
      ...options,
      nodes: ordinary + standbys,
      voters: ordinary,
      settings,
    })
    const regions = new Regions(stage, ordinary)
    for (const node of stage.nodes) {
      node.settings = { 'broker.rack': node.id > ordinary ? 'far' : 'near' }
      if (node.id > ordinary) regions.setPeers(node.id, [...regions.ordinaryIds, node.id])
      for (const id of node.id > ordinary ? regions.ordinaryIds : [])
        regions.setLink(id, { latency: { minMs: 50, meanMs: 51 } }, node.id)
    }
    await regions.stage.start(...regions.ordinaryIds)
    for (let id = ordinary + 1; startsStandbys && id <= ordinary + standbys; id++)
      await regions.addStandby(id)
    return regions
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.stage.cluster.clients[0]!.clock.setTimer(delayMs, resolve))
  }

  done<T>(work: Promise<T>, limitMs = 60_000): Promise<T> {
    return this.stage.done(work, limitMs)
  }

  setPeers(nodeId: number, ids: readonly number[]): void {
    const node = this.stage.node(nodeId)
    const voters = ids.map((id) => `${id}@${this.stage.node(id).name}:${PORT}`).join(',')
    node.settings = {
      ...node.settings,
      'process.roles': 'broker,controller',
      'controller.quorum.voters': voters,
    }
  }

  async addStandby(nodeId = this.standbyId): Promise<void> {
    await this.done(this.client.admin.standbys.add({ nodeId }))
    await this.stage.start(nodeId)
    await this.untilPoint(nodeId)
  }

  /** As the standby itself knows it. */
  report(nodeId = this.standbyId) {
    return this.stage.node(nodeId).server?.broker?.standby.keeper.report
  }

  /** Waits for a point that has everything acknowledged so far. */
  async untilPoint(nodeId = this.standbyId, limitMs = 60_000): Promise<void> {
    const { kernel } = this.stage
    const sinceMs = kernel.nowMs
    const isLater = (): boolean => (this.report(nodeId)?.pointAgeMs ?? Infinity) < kernel.nowMs - sinceMs
    await this.stage.until(isLater, limitMs).catch((error: Error) => {
      throw new Error(
        `${error.message}: ${JSON.stringify(this.report(nodeId))} ${this.stage.failures.join()}`,
      )
    })
  }

  /** The point stays where it is, while the standby goes on copying. */
  async freezePoint(): Promise<void> {
    await this.untilPoint()
    const configs = { 'standby.point.interval.ms': '30000' }
    await this.done(this.client.admin.brokers.alterConfigs({ broker: this.standbyId, set: configs }))
    await this.untilPoint()
  }

  async status(client = this.client): Promise<StandbyStatus> {
    return (await this.done(client.admin.standbys.list()))[0]!
  }

  setLink(id: number, change: Partial<NetworkLinkState>, standbyId = this.standbyId): void {
    const [a, b] = [this.stage.node(id).name, this.stage.node(standbyId).name]
    this.stage.network.setLink(a, b, change)
    this.stage.network.setLink(b, a, change)
  }

  /** Between the standby and these nodes. */
  setBlocked(blocked: boolean, ids = this.ordinaryIds): void {
    for (const id of ids) this.setLink(id, { blocked })
  }

  /** A client that reaches only these nodes at first. */
  clientOf(...bootstrapNodes: number[]): Client {
    return this.stage.newClient({ bootstrapNodes })
  }

  async topic(name: string, options: { partitions?: number; configs?: Record<string, string> } = {}) {
    await this.done(this.client.admin.createTopic({ name, partitions: 1, ...options }))
    return this.client.topic(name, { key: text(), value: json() })
  }

  logOn(nodeId: number, topic: string, partition = 0): PartitionLog | undefined {
    const broker = this.stage.node(nodeId).server?.broker
    return broker?.registry.find(partitionKey(broker.image.topicIds.get(topic) ?? '', partition))?.log
  }

  leaderOf(topic: string, partition = 0): number {
    const { topics, topicIds } = imageOn(
      this.stage,
      this.ordinaryIds.find((id) => this.stage.node(id).isReady)!,
    )
    return topics.get(topicIds.get(topic)!)!.partitions[partition]!.leader!
  }

  untilCopied(topic: string, partition = 0): Promise<number> {
    const endOn = (id: number): number | undefined => this.logOn(id, topic, partition)?.flushedOffset
    return this.stage.until(() => endOn(this.standbyId) === endOn(this.leaderOf(topic, partition)))
  }

  /** The partitions, as `topic/partition`, of which the standby lacks records that their leader has. */
  uncopied(standbyId = this.standbyId): string[] {
    const { topics } = imageOn(this.stage, standbyId)
    return [...topics.values()].flatMap(({ name, partitions }) =>
      partitions.flatMap(({ partition, leader }) => {
        const [own, leaders] = [standbyId, leader!].map((id) => this.logOn(id, name, partition)?.logEndOffset)
        return own !== undefined && own === leaders ? [] : [`${name}/${partition}`]
      }),
    )
  }

  /** Flips a bit in the first record of a stopped node's log. */
  corrupt(nodeId: number, topicId: string): void {
    const path = `${DATA_DIR}/topics/${topicId}/0/${'0'.repeat(20)}.log`
    expect(this.stage.node(nodeId).disk.fileSystem.flip(path, 70, 1)).toBe(true)
  }

  isOnDisk(nodeId: number, content: string, path = DATA_DIR): boolean {
    const { fileSystem } = this.stage.node(nodeId).disk
    const bytes = fileSystem.peek(path)
    if (bytes !== null) return Buffer.from(bytes).includes(content)
    return fileSystem.peekNames(path).some((name) => this.isOnDisk(nodeId, content, `${path}/${name}`))
  }

  async stop(nodeId: number): Promise<void> {
    const node = this.stage.node(nodeId)
    node.stop()
    await this.stage.until(() => node.currentIncarnation === null)
  }

  /** Loses the ordinary nodes, recovers the standby and starts it. */
  async failOver(options: Partial<RecoverOptions> = {}) {
    this.stage.kill(...this.ordinaryIds, this.standbyId)
    const report = await recoverNode(this.stage, this.standbyId, options)
    await this.stage.start(this.standbyId)
    return report
  }

  /** The committed records of a partition, by a new client. */
  async records(topic: string, partition = 0) {
    const client = this.stage.newClient()
    const found: { offset: number; key: string | null; value: unknown }[] = []
    const records = client
      .topic(topic, { key: text(), value: json() })
      .records({ partitions: [partition], follow: false })
    const read = async (): Promise<void> => {
      for await (const { offset, key, value } of records) found.push({ offset, key, value })
      await client.close()
    }
    await this.done(read())
    return found
  }

  async values(topic: string, partition = 0): Promise<unknown[]> {
    return (await this.records(topic, partition)).map(({ value }) => value)
  }
}
