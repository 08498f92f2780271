// What a cluster stores beside its backups, so that a restore can repeat the erasures that came after its backup: a journal of the
// erasures, and the origins of restored topics. An *erasure* removes all records of one key, and appends a *marker* to the key's partition.
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Random } from '../../../base/random.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { ClusterId, TopicId, TopicName } from '../../../model/ids.ts'
import { newBackupToken } from '../../../model/object-storage/backup-state.ts'
import type { ObjectStore } from '../store/object-store.ts'
import { namesBelow } from './backup-catalog.ts'
import {
  decodeBackupFile,
  ERASURES_FILE,
  encodeBackupFile,
  type JournaledErasure,
  ORIGIN_FILE,
  type TopicOrigin,
} from './backup-format.ts'

const CONCURRENT_REQUESTS = 16
/** The memory for the erasures of one topic during its restore: about half a million short keys. */
const ERASURES_MAX_BYTES = 256 * 1024 * 1024
/** An erasure as an object, and as the batch of its marker, without the key. */
const ERASURE_BYTES = 500

/** Whether erasures came after the start of a backup, or shortly before it. */
type When = 'since' | 'before'

/**
 * The erasures that a cluster has carried out since its backups, which a restore must repeat. Their markers do not suffice, because they
 * go with their topic, or expire. So each erasure also leaves an object, named after the newest backup of that time:
 *
 *     <cluster id>/erasures/<backup id>/<checksum of the topic's name>/<random>
 *
 * It concerns that backup and the older ones, and is deleted with the last of them. Backups are ordered by their ids.
 *
 * A backup also notes the erasures that came shortly before it, under `before-<checksum>`. It has their markers, so no restore repeats
 * them. But it may also have copies of their records, in other topics.
 */
export class ErasureJournal {
  readonly #store: ObjectStore
  readonly #prefix: string
  readonly #cpu: ChecksumsAndCodecs

  constructor(store: ObjectStore, clusterId: ClusterId, cpu: ChecksumsAndCodecs) {
    this.#store = store
    this.#prefix = `${clusterId}/erasures/`
    this.#cpu = cpu
  }

  /** @param erasures at least one, and all of one topic */
  add(
    newestBackupId: string,
    erasures: readonly JournaledErasure[],
    random: Random,
    when: When = 'since',
  ): Promise<void> {
    const key = this.#directory(newestBackupId, erasures[0]!.topic, when) + newBackupToken(random)
    return this.#store.put(key, encodeBackupFile(ERASURES_FILE, erasures, this.#cpu))
  }

  async hasAnySince(backupId: string): Promise<boolean> {
    return (await this.#backupIds()).some((id) => id >= backupId)
  }

  /**
   * The erasures in any topic of this name: with `since`, all since the backup began, of which it may already have the first markers; with
   * `before`, those that the backup has noted.
   * @throws VltavaError RESTORE_REFUSED if there are too many; the errors of the store
   */
  async read(backupId: string, topic: TopicName, when: When): Promise<JournaledErasure[]> {
    const erasures: JournaledErasure[] = []
    let sizeBytes = 0
    const backupIds =
      when === 'before' ? [backupId] : (await this.#backupIds()).filter((id) => id >= backupId)
    for (const id of backupIds)
      await this.#forEachKey(this.#directory(id, topic, when), async (key) => {
        const bytes = await this.#store.get(key)
        for (const erasure of bytes === null
          ? []
          : decodeBackupFile(ERASURES_FILE, { key, bytes }, this.#cpu)) {
          if (erasure.topic !== topic) continue
          erasures.push(erasure)
          sizeBytes += ERASURE_BYTES + 2 * erasure.key.length
        }
        if (sizeBytes > ERASURES_MAX_BYTES)
          throw new VltavaError(
            'RESTORE_REFUSED',
            `Topic ${topic} has had more erasures ${when} backup ${backupId} than a restore can repeat, which is about ${erasures.length}. Choose a later backup, or restore into another cluster and repeat the erasures there.`,
          )
      })
    return erasures
  }

  /**
   * Deletes the erasures that concern no backup.
   * @param readBackupIds is called after the listing, so that its result has every backup that a listed erasure concerns
   */
  async deleteUnused(readBackupIds: () => Promise<readonly string[]>): Promise<void> {
    const listed = await this.#backupIds()
    if (listed.length === 0) return
    const kept = await readBackupIds()
    for (const backupId of listed)
      if (kept.every((id) => id > backupId))
        await this.#forEachKey(`${this.#prefix}${backupId}/`, (key) => this.#store.delete(key))
  }

  async #backupIds(): Promise<string[]> {
    return (await namesBelow(this.#store, this.#prefix, true)).map((name) => name.slice(0, -1))
  }

  /** A topic's name may be no valid part of a key. */
  #directory(backupId: string, topic: TopicName, when: When): string {
    const checksum = (this.#cpu.crc32c(this.#cpu.encodeUtf8(topic)) >>> 0).toString(16)
    return `${this.#prefix}${backupId}/${when === 'before' ? 'before-' : ''}${checksum}/`
  }

  async #forEachKey(prefix: string, visit: (key: string) => Promise<void>): Promise<void> {
    let token: string | null = null
    do {
      const page = await this.#store.list(prefix, { token })
      await forEachConcurrently(page.objects, CONCURRENT_REQUESTS, ({ key }) => visit(key))
      token = page.nextToken
    } while (token !== null)
  }
}

/**
 * Which topics were restored from which, so that a restore can repeat the erasures that were made in an earlier restore of its topic. The
 * metadata forgets that with the topic. So the restore of a single topic leaves an object:
 *
 *     <cluster id>/topic-origins/<id of the restored topic>
 */
export class TopicOrigins {
  readonly #store: ObjectStore
  readonly #prefix: string
  readonly #cpu: ChecksumsAndCodecs

  constructor(store: ObjectStore, clusterId: ClusterId, cpu: ChecksumsAndCodecs) {
    this.#store = store
    this.#prefix = `${clusterId}/topic-origins/`
    this.#cpu = cpu
  }

  put(origin: TopicOrigin): Promise<void> {
    return this.#store.put(this.#prefix + origin.topicId, encodeBackupFile(ORIGIN_FILE, origin, this.#cpu))
  }

  async all(): Promise<TopicOrigin[]> {
    const origins: TopicOrigin[] = []
    const names = await namesBelow(this.#store, this.#prefix, false)
    await forEachConcurrently(names, CONCURRENT_REQUESTS, async (name) => {
      const key = this.#prefix + name
      const bytes = await this.#store.get(key)
      if (bytes !== null) origins.push(decodeBackupFile(ORIGIN_FILE, { key, bytes }, this.#cpu))
    })
    return origins
  }

  /**
   * Deletes the origins of deleted topics, once the backups from before the deletion are gone, and no other origin leads through them. The
   * first call that finds a topic deleted writes the newest backup into its origin, as `lastBackupId`.
   * @param readCluster is called after the listing, so that it knows every listed topic
   */
  async deleteUnused(
    readCluster: () => Promise<{
      readonly backupIds: readonly string[]
      readonly hasTopic: (topicId: TopicId) => boolean
    }>,
  ): Promise<void> {
    const origins = await this.all()
    if (origins.length === 0) return
    const { backupIds, hasTopic } = await readCluster()
    const isBackedUp = ({ lastBackupId }: TopicOrigin): boolean =>
      backupIds.some((id) => lastBackupId === null || id <= lastBackupId)
    const used = new Set(origins.filter((each) => hasTopic(each.topicId) || isBackedUp(each)))
    // The loop also visits the origins that it adds.
    for (const { sourceId } of used) for (const each of origins) if (each.topicId === sourceId) used.add(each)
    const lastBackupId = backupIds.toSorted().at(-1)
    for (const origin of origins)
      if (!used.has(origin)) await this.#store.delete(this.#prefix + origin.topicId)
      else if (origin.lastBackupId === null && lastBackupId !== undefined && !hasTopic(origin.topicId))
        await this.put({ ...origin, lastBackupId })
  }
}
