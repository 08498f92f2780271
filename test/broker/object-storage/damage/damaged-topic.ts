// A tiered topic whose objects a test can lose.

import { expect } from 'vitest'
import { DATA_DIR } from '../../../../src/testing/simulation/simulated-cluster.ts'
import { lines, type Stage, type VirtualTopic } from '../../../support/stage.ts'
import {
  backedUpValues,
  countEvents,
  placedTopic,
  placeTopic,
  startWithStore,
  storeKeys,
  storeOf,
} from '../backup/backups.ts'

/** Four objects. */
export const OLD = lines('old', 45)

/** Topic `t` has the values in the store, and on the disks of its replicas. */
export async function startTiered({
  replicas = [1],
  settings = {},
  values = OLD,
} = {}): Promise<VirtualTopic> {
  const stage = await startWithStore({
    nodes: Math.max(...replicas),
    settings: { 'remote.log.upload.interval.ms': 2_000, ...settings },
  })
  const topic = await placedTopic(stage, 't', replicas, { 'remote.storage.enable': 'true' })
  await topic.send(values)
  await untilUploaded(topic)
  return topic
}

export function damageOf(topic: VirtualTopic) {
  return topic.image.remoteLog?.damage
}

export function logOn(topic: VirtualTopic, nodeId: number) {
  return topic.replicaOn(topic.stage.node(nodeId))!.log
}

/** The keys of the topic's objects of one kind, by offset. */
export function keysOf(topic: VirtualTopic, kind: 'log' | 'index' | 'manifest'): string[] {
  return storeKeys(topic.stage, topic.id).filter((key) => key.endsWith(kind))
}

/** The base offsets of its data objects. */
export function bordersOf(topic: VirtualTopic): number[] {
  return keysOf(topic, 'log').map((key) => Number(key.split('/').at(-1)!.slice(0, 20)))
}

/** Returns a function that puts the objects back. */
export function removeObjects(stage: Stage, keys: readonly string[]): () => void {
  const bucket = storeOf(stage)
  const saved = keys.map((key) => [key, bucket.peek(key)!] as const)
  for (const key of keys) bucket.remove(key)
  return () => {
    for (const [key, bytes] of saved) bucket.set(key, bytes)
  }
}

export function corruptObject(stage: Stage, key: string): void {
  const bytes = storeOf(stage).peek(key)!.slice()
  bytes[bytes.length - 10]! ^= 1
  storeOf(stage).set(key, bytes)
}

export async function untilUploaded(topic: VirtualTopic): Promise<void> {
  const { stage } = topic
  await stage.until(
    () => topic.image.remoteLog?.range.endOffset === logOn(topic, topic.image.leader!).logEndOffset,
  )
}

export async function setLocalRetention(topic: VirtualTopic, bytes: '0' | '-2'): Promise<void> {
  await topic.stage.done(
    topic.stage.admin.alterConfigs({ topic: topic.name, set: { 'local.retention.bytes': bytes } }),
  )
}

/** Afterwards these replicas have nothing on disk, and keep what comes later. */
export async function moveToStore(topic: VirtualTopic, nodeIds = [1]): Promise<void> {
  await setLocalRetention(topic, '0')
  await topic.stage.until(() =>
    nodeIds.every((id) => logOn(topic, id).localLogStartOffset === logOn(topic, id).logEndOffset),
  )
  await setLocalRetention(topic, '-2')
}

/** Resolves to the number of damaged objects, once the leader has done what it can. */
export async function checkAndRepair(topic: VirtualTopic): Promise<number> {
  const { damagedCount } = await topic.stage.done(topic.stage.admin.backups.checkStore())
  await topic.stage.until(() => !damageOf(topic)?.damaged.length)
  return damagedCount
}

/** What the store has of the topic, read without any broker's cache or disk. */
export async function storedValues(topic: VirtualTopic): Promise<(string | null)[]> {
  const { stage } = topic
  const { backupId, uploadedBytes } = await stage.done(stage.admin.backups.create())
  if (uploadedBytes !== 0) throw new Error('the backup did not share the tiered objects')
  return await backedUpValues(stage, topic.name, backupId)
}

export async function problemsOf(stage: Stage): Promise<string[]> {
  const { problems } = await stage.done(stage.admin.cluster.health({ strict: true }))
  return problems.map(({ code }) => code)
}

export async function startWithCorruptLog() {
  const settings = { 'log.journal.bytes': 0, 'log.tail.cache.bytes': 0, 'log.scrub.interval.ms': 0 }
  const stage = await startWithStore({ nodes: 2, settings })
  const topic = await placedTopic(stage, 't', [1, 2])
  await topic.send(OLD)
  const corrupt = (nodeId: number): void => {
    const { fileSystem } = stage.node(nodeId).disk
    const filesIn = (path: string): string[] => [
      path,
      ...fileSystem.peekNames(path).flatMap((name) => filesIn(`${path}/${name}`)),
    ]
    fileSystem.flip(
      filesIn(DATA_DIR).find((path) => path.includes(topic.id) && path.endsWith('.log'))!,
      65,
      1,
    )
  }
  corrupt(1)
  const untilRemoved = () => stage.until(() => topic.image.replicas.length === 1)
  return { stage, topic, admin: stage.admin, corrupt, untilRemoved }
}

export async function checkReassignedLastCopy(replicas: number[]): Promise<void> {
  const topic = await startTiered({ replicas: [1, 3] })
  const { stage } = topic
  stage.node(3).kill()
  await moveToStore(topic)
  stage.node(3).start()
  await stage.until(() => stage.node(3).isReady && topic.image.isr.length === 2)
  corruptObject(stage, keysOf(topic, 'log')[1]!)
  await placeTopic(stage, 't', replicas)
  await stage.until(() => damageOf(topic) === undefined)
  expect(await storedValues(topic)).toEqual(OLD)
}

export async function checkRepairBefore(
  remove: (admin: Stage['client']['admin']) => Promise<unknown>,
): Promise<void> {
  const { stage, topic, admin, untilRemoved } = await startWithCorruptLog()
  await stage.done(remove(admin))
  await untilRemoved()
  expect([topic.image.replicas, countEvents(stage, 'damage-repaired')]).toEqual([[1], 1])
  expect(await topic.readAll()).toEqual(OLD)
  expect(stage.logged.splice(0)).toEqual([expect.stringContaining('log-damaged')])
}

export async function elect(topic: VirtualTopic): Promise<void> {
  const { stage } = topic
  stage.node(2).start()
  await stage.until(() => stage.node(2).isReady && topic.image.leader === null)
  await stage.done(stage.admin.electLeaders({ topic: 't', election: { kind: 'unclean', replica: 2 } }))
}

export async function untilLeading(topic: VirtualTopic): Promise<void> {
  await topic.stage.until(() => topic.leaders.length > 0 && damageOf(topic) === undefined)
}

/** Broker 2 has missed the last record, and the leader is gone. */
export async function startBehind(): Promise<VirtualTopic> {
  const topic = await startTiered({ replicas: [3, 2] })
  topic.stage.node(2).kill()
  await topic.send(['later'])
  await untilUploaded(topic)
  topic.stage.node(3).kill()
  return topic
}

export async function checkUploadAfter(lose: (topic: VirtualTopic) => unknown): Promise<void> {
  const topic = await startBehind()
  lose(topic)
  await elect(topic)
  await untilLeading(topic)
  expect(await storedValues(topic)).toEqual([...OLD, 'later'])
}
