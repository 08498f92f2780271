// Records in the metadata that objects in the store are damaged (missing or corrupt), which starts their repair. A failed read only raises
// a suspicion, which is checked first: a response may have been garbled in transit, and an object that the partition no longer refers to
// may be gone for a good reason.

import type { TaskRun } from '../../../base/async/task-monitor.ts'
import { NEVER, type TaskLoop } from '../../../base/async/task-scope.ts'
import { RateLimitedLog } from '../../../base/rate-limited-log.ts'
import { partitionOf } from '../../../core/metadata/cluster-image.ts'
import { storeMarkerKey } from '../../../core/object-storage/object-names.ts'
import { reportDamage } from '../../../formats/protocol/object-storage/damage-apis.ts'
import type { ReadContext } from '../../../io/object-storage/log/partition-objects.ts'
import { RangeCheck } from '../../../io/object-storage/log/range-check.ts'
import { VltavaError } from '../../../model/errors.ts'
import { type Offset, type PartitionKey, partitionKey, type TopicPartition } from '../../../model/ids.ts'
import { untrustedRanges } from '../../../model/object-storage/log-damage.ts'
import { describeRanges, type OffsetRange, subtract } from '../../../model/object-storage/offset-ranges.ts'
import type { DamageReport } from '../../../model/object-storage/store-check.ts'
import type { FeatureContext } from '../../feature/broker-feature.ts'
import type { ObjectStores } from '../reads/object-stores.ts'
import { partitionObjectsOf } from '../reads/partition-objects-of.ts'

/** The pause between checks of suspicions, because a reader that is stuck raises the same one again and again. */
const SUSPICIONS_PAUSE_MS = 1_000

export interface DamageReporterOptions extends FeatureContext {
  readonly stores: ObjectStores
}

interface Suspicion extends TopicPartition {
  readonly offset: Offset | null
}

export class DamageReporter {
  readonly #options: DamageReporterOptions
  readonly #loop: TaskLoop
  readonly #warnings: RateLimitedLog
  /** At most one for each partition. */
  readonly #suspicions = new Map<PartitionKey, Suspicion>()

  constructor(options: DamageReporterOptions) {
    this.#options = options
    this.#warnings = new RateLimitedLog(options.environment)
    this.#loop = options.tasks.whenWoken({ name: 'object-damage-report', onError: 'fatal' }, (run) =>
      this.#checkSuspicions(run),
    )
  }

  /** The offsets of the partition that the metadata already lists as damaged or lost. */
  knownDamage(target: TopicPartition): OffsetRange[] {
    return untrustedRanges(partitionOf(this.#options.image(), target)?.remoteLog?.damage)
  }

  /** Checks the object with this offset in the background. Without an offset, it checks all manifests and indexes of the partition. */
  suspect({ topicId, partition }: TopicPartition, offset: Offset | null): void {
    const isKnown = this.knownDamage({ topicId, partition }).some(
      ({ startOffset, endOffset }) => offset === null || (startOffset <= offset && offset < endOffset),
    )
    if (isKnown) return
    this.#suspicions.set(partitionKey(topicId, partition), { topicId, partition, offset })
    this.#loop.wake()
  }

  /**
   * Checks the objects with these offsets against the newest metadata, and resolves once any damage is recorded. It skips a partition that
   * is being restored from a backup, which is one whose remote log has a `source`.
   * @param readsRecords whether to read the records of each data object. Its size and its index are checked in any case.
   */
  async confirm(target: TopicPartition, ranges: readonly OffsetRange[], readsRecords = true): Promise<void> {
    const { topicId, partition } = target
    for (const within of subtract(ranges, this.knownDamage(target))) {
      const remoteLog = partitionOf(await this.#options.freshImage(), target)?.remoteLog
      if (remoteLog === undefined || remoteLog.source !== null) return
      const check = new RangeCheck(this.readContextOf(target), { readsRecords: () => readsRecords })
      const damage = await check.check(remoteLog.range, within)
      if (damage === null) continue
      await this.requireOwnStore()
      const fields = { topicId, partition, offsets: describeRanges(damage.ranges), reason: damage.problem }
      this.#warnings.warn('remote-object-damaged', fields)
      await this.report({ type: 'log-damaged', topicId, partition, ...damage })
    }
  }

  /** Sends the report to the controller, and resolves once this broker's image has the outcome. */
  async report(report: DamageReport): Promise<void> {
    const { controllerChannel, settings, whenApplied } = this.#options
    const timeoutMs = settings.controllerRequestTimeoutMs
    const { metadataOffset } = await controllerChannel.request(
      reportDamage,
      { report },
      { timeoutMs, isAdaptive: true },
    )
    await whenApplied(metadataOffset, timeoutMs)
  }

  /**
   * Throws unless the store has the marker, an empty object by which brokers recognize their cluster's store. Call it before recording
   * damage: an unmounted directory lacks every object.
   */
  async requireOwnStore(): Promise<void> {
    const { stores, image } = this.#options
    const { clusterId, objectStoreId } = image()
    if (objectStoreId !== null && (await stores.own?.head(storeMarkerKey(clusterId!, objectStoreId)))) return
    throw new VltavaError(
      'REMOTE_STORAGE_UNAVAILABLE',
      'The object store lacks the marker of this cluster. Correct remote.storage.url, or mount the directory.',
    )
  }

  readContextOf({ topicId, partition }: TopicPartition): ReadContext {
    const { stores, newestImage, environment } = this.#options
    return { objects: partitionObjectsOf(stores, newestImage(), topicId, partition), cpu: environment.cpu }
  }

  async #checkSuspicions(run: TaskRun): Promise<number> {
    for (const [key, { offset, ...target }] of [...this.#suspicions]) {
      if (this.#options.tasks.isStopped) break
      const within = {
        startOffset: offset ?? 0,
        endOffset: offset === null ? Number.MAX_SAFE_INTEGER : offset + 1,
      }
      await this.confirm(target, [within], offset !== null).catch((error: unknown) => {
        if (!(error instanceof VltavaError)) throw error
        // Whoever raised the suspicion will raise it again.
        this.#warnings.warn('remote-damage-not-recorded', { ...target, reason: error.message })
        run.skip()
      })
      this.#suspicions.delete(key)
    }
    await this.#options.tasks.sleep(SUSPICIONS_PAUSE_MS)
    return NEVER
  }
}
