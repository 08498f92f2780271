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

export class DamagedTopic {
  readonly stage: Stage
  readonly topic: VirtualTopic

  private constructor(stage: Stage, topic: VirtualTopic) {
    this.stage = stage
    this.topic = topic
  }

  /** Topic `t` has the values in the store, and on the disks of its replicas. */
  static async start({ replicas = [1], settings = {}, values = OLD } = {}): Promise<DamagedTopic> {
    const nodes = Math.max(...replicas)
    const stage = await startWithStore({
      nodes,
      settings: { 'remote.log.upload.interval.ms': 2_000, ...settings },
    })
    const self = new DamagedTopic(
      stage,
      await placedTopic(stage, 't', replicas, { 'remote.storage.enable': 'true' }),
    )
    await self.topic.send(values)
    await self.untilUploaded()
    return self
  }

  get damage() {
    return this.topic.image.remoteLog?.damage
  }

  get admin() {
    return this.stage.admin
  }

  logOn(nodeId: number) {
    return this.topic.replicaOn(this.stage.node(nodeId))!.log
  }

  /** The keys of the topic's objects of one kind, by offset. */
  keys(kind: 'log' | 'index' | 'manifest'): string[] {
    return storeKeys(this.stage, this.topic.id).filter((key) => key.endsWith(kind))
  }

  /** The base offsets of its data objects. */
  get borders(): number[] {
    return this.keys('log').map((key) => Number(key.split('/').at(-1)!.slice(0, 20)))
  }

  /** Returns a function that puts the objects back. */
  remove(keys: readonly string[]): () => void {
    const bucket = storeOf(this.stage)
    const saved = keys.map((key) => [key, bucket.peek(key)!] as const)
    for (const key of keys) bucket.remove(key)
    return () => {
      for (const [key, bytes] of saved) bucket.set(key, bytes)
    }
  }

  corrupt(key: string): void {
    const bytes = storeOf(this.stage).peek(key)!.slice()
    bytes[bytes.length - 10]! ^= 1
    storeOf(this.stage).set(key, bytes)
  }

  async untilUploaded(): Promise<void> {
    const { topic, stage } = this
    await stage.until(
      () => topic.image.remoteLog?.range.endOffset === this.logOn(topic.image.leader!).logEndOffset,
    )
  }

  async setLocalRetention(bytes: '0' | '-2'): Promise<void> {
    await this.stage.done(this.admin.alterConfigs({ topic: 't', set: { 'local.retention.bytes': bytes } }))
  }

  /** Afterwards these replicas have nothing on disk, and keep what comes later. */
  async moveToStore(nodeIds = [1]): Promise<void> {
    await this.setLocalRetention('0')
    await this.stage.until(() =>
      nodeIds.every((id) => this.logOn(id).localLogStartOffset === this.logOn(id).logEndOffset),
    )
    await this.setLocalRetention('-2')
  }

  /** Resolves to the number of damaged objects, once the leader has done what it can. */
  async checkAndRepair(): Promise<number> {
    const { damagedCount } = await this.stage.done(this.stage.admin.backups.checkStore())
    await this.stage.until(() => !this.damage?.damaged.length)
    return damagedCount
  }

  /** What the store has of the topic, read without any broker's cache or disk. */
  async storedValues(): Promise<(string | null)[]> {
    const { stage } = this
    const { backupId, uploadedBytes } = await stage.done(stage.admin.backups.create())
    if (uploadedBytes !== 0) throw new Error('the backup did not share the tiered objects')
    return await backedUpValues(stage, 't', backupId)
  }

  async problems(): Promise<string[]> {
    const { problems } = await this.stage.done(this.admin.cluster.health({ strict: true }))
    return problems.map(({ code }) => code)
  }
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
  const site = await DamagedTopic.start({ replicas: [1, 3] })
  const { stage } = site
  stage.node(3).kill()
  await site.moveToStore()
  stage.node(3).start()
  await stage.until(() => stage.node(3).isReady && site.topic.image.isr.length === 2)
  site.corrupt(site.keys('log')[1]!)
  await placeTopic(stage, 't', replicas)
  await stage.until(() => site.damage === undefined)
  expect(await site.storedValues()).toEqual(OLD)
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

export async function elect({ stage, admin, topic }: DamagedTopic): Promise<void> {
  stage.node(2).start()
  await stage.until(() => stage.node(2).isReady && topic.image.leader === null)
  await stage.done(admin.electLeaders({ topic: 't', election: { kind: 'unclean', replica: 2 } }))
}

export async function untilLeading(site: DamagedTopic): Promise<void> {
  await site.stage.until(() => site.topic.leaders.length > 0 && site.damage === undefined)
}

/** Broker 2 has missed the last record, and the leader is gone. */
export async function startBehind(): Promise<DamagedTopic> {
  const site = await DamagedTopic.start({ replicas: [3, 2] })
  site.stage.node(2).kill()
  await site.topic.send(['later'])
  await site.untilUploaded()
  site.stage.node(3).kill()
  return site
}

export async function checkUploadAfter(lose: (site: DamagedTopic) => unknown): Promise<void> {
  const site = await startBehind()
  lose(site)
  await elect(site)
  await untilLeading(site)
  expect(await site.storedValues()).toEqual([...OLD, 'later'])
}
