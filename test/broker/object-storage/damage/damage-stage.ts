// A tiered topic whose objects a test can lose.
import type { VirtualTopic } from '../../../scenarios/virtual-topic.ts'
import { lines } from '../../../scenarios/virtual-topic.ts'
import { BackupStage } from '../backup/backup-stage.ts'

/** Four objects. */
export const OLD = lines('old', 45)

export class DamageStage {
  readonly stage: BackupStage
  readonly topic: VirtualTopic

  private constructor(stage: BackupStage, topic: VirtualTopic) {
    this.stage = stage
    this.topic = topic
  }

  /** Topic `t` has the values in the store, and on the disks of its replicas. */
  static async start({ replicas = [1], settings = {}, values = OLD } = {}): Promise<DamageStage> {
    const nodes = Math.max(...replicas)
    const stage = await BackupStage.start({
      nodes,
      settings: { 'remote.log.upload.interval.ms': 2_000, ...settings },
    })
    const self = new DamageStage(stage, await stage.topic('t', replicas, { 'remote.storage.enable': 'true' }))
    await self.topic.send(values)
    await self.untilUploaded()
    return self
  }

  get damage() {
    return this.topic.image.remoteLog?.damage
  }

  get admin() {
    return this.stage.client.admin
  }

  logOn(nodeId: number) {
    return this.topic.replicaOn(this.stage.node(nodeId))!.log
  }

  /** The keys of the topic's objects of one kind, by offset. */
  keys(kind: 'log' | 'index' | 'manifest'): string[] {
    return this.stage.keys(this.topic.id).filter((key) => key.endsWith(kind))
  }

  /** The base offsets of its data objects. */
  get borders(): number[] {
    return this.keys('log').map((key) => Number(key.split('/').at(-1)!.slice(0, 20)))
  }

  /** Returns a function that puts the objects back. */
  remove(keys: readonly string[]): () => void {
    const { bucket } = this.stage
    const saved = keys.map((key) => [key, bucket.peek(key)!] as const)
    for (const key of keys) bucket.remove(key)
    return () => {
      for (const [key, bytes] of saved) bucket.set(key, bytes)
    }
  }

  corrupt(key: string): void {
    const bytes = this.stage.bucket.peek(key)!.slice()
    bytes[bytes.length - 10]! ^= 1
    this.stage.bucket.set(key, bytes)
  }

  async untilUploaded(): Promise<void> {
    const { topic, stage } = this
    await stage.virtual.until(
      () => topic.image.remoteLog?.range.endOffset === this.logOn(topic.image.leader!).logEndOffset,
    )
  }

  async setLocalRetention(bytes: '0' | '-2'): Promise<void> {
    await this.stage.done(this.admin.alterConfigs({ topic: 't', set: { 'local.retention.bytes': bytes } }))
  }

  /** Afterwards these replicas have nothing on disk, and keep what comes later. */
  async moveToStore(nodeIds = [1]): Promise<void> {
    await this.setLocalRetention('0')
    await this.stage.virtual.until(() =>
      nodeIds.every((id) => this.logOn(id).localLogStartOffset === this.logOn(id).logEndOffset),
    )
    await this.setLocalRetention('-2')
  }

  /** Resolves to the number of damaged objects, once the leader has done what it can. */
  async checkAndRepair(): Promise<number> {
    const { damagedCount } = await this.stage.done(this.stage.backups.checkStore())
    await this.stage.virtual.until(() => !this.damage?.damaged.length)
    return damagedCount
  }

  /** What the store has of the topic, read without any broker's cache or disk. */
  async storedValues(): Promise<(string | null)[]> {
    const { stage } = this
    const { backupId, uploadedBytes } = await stage.done(stage.backups.create())
    if (uploadedBytes !== 0) throw new Error('the backup did not share the tiered objects')
    return await stage.values('t', backupId)
  }

  async problems(): Promise<string[]> {
    const { problems } = await this.stage.done(this.admin.cluster.health({ strict: true }))
    return problems.map(({ code }) => code)
  }
}
