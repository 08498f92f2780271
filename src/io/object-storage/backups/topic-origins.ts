// Which topics were restored from which, so that a restore can repeat the erasures that were made in an earlier restore of its topic. The
// metadata forgets that with the topic. So the restore of a single topic leaves an object:
//
//     <cluster id>/topic-origins/<id of the restored topic>
import { forEachConcurrently } from '../../../base/async/for-each-concurrently.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { ClusterId, TopicId } from '../../../model/ids.ts'
import type { ObjectStore } from '../store/object-store.ts'
import { namesBelow } from './backup-catalog.ts'
import { decodeBackupFile, encodeBackupFile, ORIGIN_FILE, type TopicOrigin } from './backup-format.ts'

const CONCURRENT_REQUESTS = 16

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
   * Deletes the origins of deleted topics, once the backups from before the deletion are gone, and no other origin leads through them.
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
