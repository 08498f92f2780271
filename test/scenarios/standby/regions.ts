// A cluster on virtual time whose last nodes are standbys in another region.
// The ordinary nodes are the stage's voters. The stage's own client runs among them, and knows all addresses.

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

export async function startRegions({
  ordinary = 3,
  standbys = 1,
  startsStandbys = true,
  ...options
}: RegionsOptions = {}): Promise<Stage> {
  const settings = {
    ...FEW_INTERNAL_PARTITIONS,
    'standby.point.interval.ms': POINT_INTERVAL_MS,
    ...options.settings,
  }
  const stage = new Stage({
    doneLimitMs: 60_000,
    ...options,
    nodes: ordinary + standbys,
    voters: ordinary,
    settings,
  })
  // The own client comes first, because `sleep` uses the first client's clock.
  void stage.client
  for (const node of stage.nodes) {
    node.settings = { 'broker.rack': node.id > ordinary ? 'far' : 'near' }
    if (node.id > ordinary) setPeers(stage, node.id, [...stage.voterIds, node.id])
    for (const id of node.id > ordinary ? stage.voterIds : [])
      setStandbyLink(stage, id, { latency: { minMs: 50, meanMs: 51 } }, node.id)
  }
  await stage.start(...stage.voterIds)
  for (let id = ordinary + 1; startsStandbys && id <= ordinary + standbys; id++) await addStandby(stage, id)
  return stage
}

export const firstStandby = (stage: Stage): number => stage.voterIds.length + 1

export function sleep(stage: Stage, delayMs: number): Promise<void> {
  return new Promise((resolve) => stage.cluster.clients[0]!.clock.setTimer(delayMs, resolve))
}

export function setPeers(stage: Stage, nodeId: number, ids: readonly number[]): void {
  const node = stage.node(nodeId)
  const voters = ids.map((id) => `${id}@${stage.node(id).name}:${PORT}`).join(',')
  node.settings = {
    ...node.settings,
    'process.roles': 'broker,controller',
    'controller.quorum.voters': voters,
  }
}

export async function addStandby(stage: Stage, nodeId = firstStandby(stage)): Promise<void> {
  await stage.done(stage.client.admin.standbys.add({ nodeId }))
  await stage.start(nodeId)
  await untilPoint(stage, nodeId)
}

/** As the standby itself knows it. */
export function standbyReport(stage: Stage, nodeId = firstStandby(stage)) {
  return stage.node(nodeId).server?.broker?.standby.keeper.report
}

/** Waits for a point that has everything acknowledged so far. */
export async function untilPoint(
  stage: Stage,
  nodeId = firstStandby(stage),
  limitMs = 60_000,
): Promise<void> {
  const { kernel } = stage
  const sinceMs = kernel.nowMs
  const isLater = (): boolean =>
    (standbyReport(stage, nodeId)?.pointAgeMs ?? Infinity) < kernel.nowMs - sinceMs
  await stage.until(isLater, limitMs).catch((error: Error) => {
    throw new Error(
      `${error.message}: ${JSON.stringify(standbyReport(stage, nodeId))} ${stage.failures.join()}`,
    )
  })
}

/** The point stays where it is, while the standby goes on copying. */
export async function freezePoint(stage: Stage): Promise<void> {
  await untilPoint(stage)
  const configs = { 'standby.point.interval.ms': '30000' }
  await stage.done(stage.client.admin.brokers.alterConfigs({ broker: firstStandby(stage), set: configs }))
  await untilPoint(stage)
}

export async function standbyStatus(stage: Stage, client = stage.client): Promise<StandbyStatus> {
  return (await stage.done(client.admin.standbys.list()))[0]!
}

export function setStandbyLink(
  stage: Stage,
  id: number,
  change: Partial<NetworkLinkState>,
  standbyId = firstStandby(stage),
): void {
  const [a, b] = [stage.node(id).name, stage.node(standbyId).name]
  stage.network.setLink(a, b, change)
  stage.network.setLink(b, a, change)
}

/** Between the standby and these nodes. */
export function setStandbyBlocked(stage: Stage, blocked: boolean, ids = stage.voterIds): void {
  for (const id of ids) setStandbyLink(stage, id, { blocked })
}

/** A client that reaches only these nodes at first. */
export function clientOf(stage: Stage, ...bootstrapNodes: number[]): Client {
  return stage.newClient({ bootstrapNodes })
}

export async function createJsonTopic(
  stage: Stage,
  name: string,
  options: { partitions?: number; configs?: Record<string, string> } = {},
) {
  await stage.done(stage.client.admin.createTopic({ name, partitions: 1, ...options }))
  return stage.client.topic(name, { key: text(), value: json() })
}

export function logOn(stage: Stage, nodeId: number, topic: string, partition = 0): PartitionLog | undefined {
  const broker = stage.node(nodeId).server?.broker
  return broker?.registry.find(partitionKey(broker.image.topicIds.get(topic) ?? '', partition))?.log
}

export function leaderOf(stage: Stage, topic: string, partition = 0): number {
  const { topics, topicIds } = imageOn(stage, stage.voterIds.find((id) => stage.node(id).isReady)!)
  return topics.get(topicIds.get(topic)!)!.partitions[partition]!.leader!
}

export function untilCopied(stage: Stage, topic: string, partition = 0): Promise<number> {
  const endOn = (id: number): number | undefined => logOn(stage, id, topic, partition)?.flushedOffset
  return stage.until(() => endOn(firstStandby(stage)) === endOn(leaderOf(stage, topic, partition)))
}

/** The partitions, as `topic/partition`, of which the standby lacks records that their leader has. */
export function uncopied(stage: Stage, standbyId = firstStandby(stage)): string[] {
  const { topics } = imageOn(stage, standbyId)
  return [...topics.values()].flatMap(({ name, partitions }) =>
    partitions.flatMap(({ partition, leader }) => {
      const [own, leaders] = [standbyId, leader!].map((id) => logOn(stage, id, name, partition)?.logEndOffset)
      return own !== undefined && own === leaders ? [] : [`${name}/${partition}`]
    }),
  )
}

/** Flips a bit in the first record of a stopped node's log. */
export function corruptLog(stage: Stage, nodeId: number, topicId: string): void {
  const path = `${DATA_DIR}/topics/${topicId}/0/${'0'.repeat(20)}.log`
  expect(stage.node(nodeId).disk.fileSystem.flip(path, 70, 1)).toBe(true)
}

export function isOnDisk(stage: Stage, nodeId: number, content: string, path = DATA_DIR): boolean {
  const { fileSystem } = stage.node(nodeId).disk
  const bytes = fileSystem.peek(path)
  if (bytes !== null) return Buffer.from(bytes).includes(content)
  return fileSystem.peekNames(path).some((name) => isOnDisk(stage, nodeId, content, `${path}/${name}`))
}

export async function stopNode(stage: Stage, nodeId: number): Promise<void> {
  const node = stage.node(nodeId)
  node.stop()
  await stage.until(() => node.currentIncarnation === null)
}

/** Loses the ordinary nodes, recovers the standby and starts it. */
export async function failOver(stage: Stage, options: Partial<RecoverOptions> = {}) {
  stage.kill(...stage.voterIds, firstStandby(stage))
  const report = await recoverNode(stage, firstStandby(stage), options)
  await stage.start(firstStandby(stage))
  return report
}

/** The committed records of a partition, by a new client. */
export async function recordsOf(stage: Stage, topic: string, partition = 0) {
  const client = stage.newClient()
  const found: { offset: number; key: string | null; value: unknown }[] = []
  const records = client
    .topic(topic, { key: text(), value: json() })
    .records({ partitions: [partition], follow: false })
  const read = async (): Promise<void> => {
    for await (const { offset, key, value } of records) found.push({ offset, key, value })
    await client.close()
  }
  await stage.done(read())
  return found
}

export async function valuesOf(stage: Stage, topic: string, partition = 0): Promise<unknown[]> {
  return (await recordsOf(stage, topic, partition)).map(({ value }) => value)
}
