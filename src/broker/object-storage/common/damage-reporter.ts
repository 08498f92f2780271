// Damage is a missing or corrupt object in the store. `DamageReporter` records it in the metadata, which makes the leader upload those
// records again. `LocalCopyGuard` keeps a replica from deleting its own copy of them meanwhile.

import { NEVER, type TaskLoop, type TaskRun } from '../../../base/async/task-scope.ts'
import { RateLimitedLog } from '../../../base/log.ts'
import { partitionOf } from '../../../core/metadata/cluster-image.ts'
import { storeMarkerKey } from '../../../core/object-storage/object-names.ts'
import { reportDamage } from '../../../formats/protocol/peer/object-store.ts'
import type { ReadContext } from '../../../io/object-storage/log/partition-objects.ts'
import { RangeCheck, type RangeDamage } from '../../../io/object-storage/log/range-check.ts'
import type { PartitionLog } from '../../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../../model/errors.ts'
import { type Offset, type PartitionKey, partitionKey, type TopicPartition } from '../../../model/ids.ts'
import {
  describeRanges,
  intersection,
  type OffsetRange,
  overlaps,
  subtract,
} from '../../../model/object-storage/offset-ranges.ts'
import { untrustedRanges } from '../../../model/object-storage/remote-log.ts'
import type { DamageReport } from '../../../model/object-storage/store-check.ts'
import type { BrokerEnvironment } from '../../common/broker-environment.ts'
import type { FeatureContext } from '../../feature/broker-feature.ts'
import { type ObjectStores, partitionObjectsOf } from '../reads/object-stores.ts'

/** The pause between checks of suspicions, because a reader that is stuck raises the same one again and again. */
const SUSPICIONS_PAUSE_MS = 1_000

interface Suspicion extends TopicPartition {
  readonly offset: Offset | null
}

/**
 * Records damage in the metadata. A failed read only raises a suspicion, which is checked first: a response may have been garbled in
 * transit, and an object that the partition no longer refers to may be gone for a good reason.
 */
export class DamageReporter {
  readonly #context: FeatureContext
  readonly #stores: ObjectStores
  readonly #loop: TaskLoop
  readonly #warnings: RateLimitedLog
  /** At most one for each partition. */
  readonly #suspicions = new Map<PartitionKey, Suspicion>()

  constructor(context: FeatureContext, stores: ObjectStores) {
    this.#context = context
    this.#stores = stores
    this.#warnings = new RateLimitedLog(context.environment)
    this.#loop = context.tasks.whenWoken({ name: 'object-damage-report', onError: 'fatal' }, (run) =>
      this.#checkSuspicions(run),
    )
  }

  /** The offsets of the partition that the metadata already lists as damaged or lost. */
  knownDamage(target: TopicPartition): OffsetRange[] {
    return untrustedRanges(partitionOf(this.#context.image(), target)?.remoteLog?.damage)
  }

  /**
   * Checks the object with this offset in the background, unless it is known to be damaged. Without an offset, it checks all manifests and
   * indexes of the partition, unless the partition has any known damage.
   */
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
      const remoteLog = partitionOf(await this.#context.freshImage(), target)?.remoteLog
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
    const { controllerChannel, settings, whenApplied } = this.#context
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
    const { clusterId, objectStoreId } = this.#context.image()
    if (objectStoreId !== null && (await this.#stores.own?.head(storeMarkerKey(clusterId!, objectStoreId))))
      return
    throw new VltavaError(
      'REMOTE_STORAGE_UNAVAILABLE',
      'The object store lacks the marker of this cluster. Correct remote.storage.url, or mount the directory.',
    )
  }

  readContextOf({ topicId, partition }: TopicPartition): ReadContext {
    const { newestImage, environment } = this.#context
    return {
      objects: partitionObjectsOf(this.#stores, newestImage(), topicId, partition),
      cpu: environment.cpu,
    }
  }

  async #checkSuspicions(run: TaskRun): Promise<number> {
    for (const [key, { offset, ...target }] of [...this.#suspicions]) {
      if (this.#context.tasks.isStopped) break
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
    await this.#context.tasks.sleep(SUSPICIONS_PAUSE_MS)
    return NEVER
  }
}

/**
 * Confirms that the object store has intact records before a replica of a tiered partition deletes its own copy of them. It reads the
 * objects in full, so it also finds and records damage that nobody has noticed or could record.
 */
export class LocalCopyGuard {
  readonly #damage: DamageReporter
  readonly #warnings: RateLimitedLog

  constructor(environment: BrokerEnvironment, damage: DamageReporter) {
    this.#damage = damage
    this.#warnings = new RateLimitedLog(environment)
  }

  /** For local retention. Resolves to `offset`, or to the start of the first damaged object below it. */
  async deletableBelow(log: PartitionLog, offset: Offset): Promise<Offset> {
    const known = this.#damage.knownDamage(log).find(({ endOffset }) => endOffset > log.firstReadableOffset)
    const limit = Math.min(offset, known?.startOffset ?? offset)
    return (await this.damagedBelow(log, limit))[0]?.startOffset ?? limit
  }

  /**
   * Checks the objects of the log's local records below the offset, and resolves to the damaged ranges. The result is empty only if the
   * store has an intact copy of all those records that were uploaded.
   */
  async damagedBelow(log: PartitionLog, offset: Offset): Promise<readonly OffsetRange[]> {
    const damage = await this.#findDamage(log, offset)
    if (damage !== null) await this.#record(log, damage)
    return damage?.ranges ?? []
  }

  /**
   * Called before a replica that has fallen behind the objects empties its log to start after them. It throws while objects of its records
   * are damaged: until they are repaired, perhaps from this very log, or an operator has given up those records.
   * @throws VltavaError REMOTE_OBJECT_DAMAGED, and the errors of the store
   */
  async beforeDiscard(log: PartitionLog): Promise<void> {
    const damage = await this.#findDamage(log, log.logEndOffset)
    if (damage === null) return
    await this.#record(log, damage)
    throw new VltavaError(
      'REMOTE_OBJECT_DAMAGED',
      `This replica keeps its log, because the objects of the offsets ${describeRanges(damage.ranges)} are damaged. ${damage.problem}`,
    )
  }

  /** Records the damage in the metadata. If that fails, the local records still stay, and the next attempt to delete them tries again. */
  async #record(log: PartitionLog, { ranges }: RangeDamage): Promise<void> {
    const { topicId, partition } = log
    await this.#damage.confirm(log, ranges).catch((error: unknown) => {
      if (!(error instanceof VltavaError)) throw error
      this.#warnings.warn('remote-damage-not-recorded', { topicId, partition, reason: error.message })
    })
  }

  async #findDamage(log: PartitionLog, endOffset: Offset): Promise<RangeDamage | null> {
    const range = log.remoteRange
    const local = { startOffset: log.firstReadableOffset, endOffset }
    if (range === null) return null
    const check = new RangeCheck(this.#damage.readContextOf(log), { readsRecords: () => true })
    // Check the known damage first. A replica that waits for a repair asks again and again, and must not download everything each time.
    const known = this.#damage.knownDamage(log).find((each) => overlaps(each, local))
    if (known !== undefined) {
      const damage = await check.check(range, intersection(local, known))
      if (damage !== null) return damage
    }
    return await check.check(range, local)
  }
}
