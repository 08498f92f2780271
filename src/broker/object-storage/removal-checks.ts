// Before the controller removes a replica, it makes sure that the replica does not have the last intact copy of any record. This file is a
// broker's part in that: it verifies a log that stays, or looks for last copies in a log that goes. Damage that either finds is recorded as
// usual, which starts its repair while all replicas are still there.

import { partitionOf } from '../../core/metadata/cluster-image.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import {
  CONCURRENT_REMOVAL_CHECKS_MAX,
  findLastCopies,
  type KeptLog,
  verifyReplica,
} from '../../formats/protocol/peer/replica-checks.ts'
import { storageError } from '../../io/storage/files/file-system.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionKey } from '../../model/ids.ts'
import {
  intersection,
  type OffsetRange,
  subtract,
  unionOf,
} from '../../model/object-storage/offset-ranges.ts'
import { untrustedRanges } from '../../model/object-storage/remote-log.ts'
import type { AuthorizingRouter } from '../../security/acl/native-policy.ts'
import { PolledCalls } from '../feature/polled-calls.ts'
import type { StoreContext } from './common/store-context.ts'

/** Leaves room for the checks of a former controller. */
const CALLS_MAX = 2 * CONCURRENT_REMOVAL_CHECKS_MAX

export class RemovalChecks {
  readonly #context: StoreContext
  /**
   * Each log's `corruptRangeChangeCount` after its last verification. A removal that waits for a repair asks again and again, and the log
   * is not read again until its corrupt ranges change.
   */
  readonly #verifiedAt = new WeakMap<PartitionLog, number>()

  constructor(context: StoreContext) {
    this.#context = context
  }

  addHandlers(router: AuthorizingRouter): void {
    // The checks can outlast a request. `poll` starts one unless an equal request has, and resolves to null if it is still running after a
    // short wait. The controller then asks again.
    const verifications = new PolledCalls<KeptLog>(this.#context, 'replica-verification', CALLS_MAX)
    const searches = new PolledCalls<OffsetRange[]>(this.#context, 'last-copy-search', CALLS_MAX)
    router.handle(verifyReplica, async ({ body }) => ({
      body: { result: await verifications.poll(body, () => this.#verify(body)) },
    }))
    router.handle(findLastCopies, async ({ body }) => ({
      body: { result: await searches.poll(body, () => this.#findLastCopies(body)) },
    }))
  }

  /**
   * Describes a log that stays: where its local part starts, and the offsets that it cannot read. With `readsRecords`, it first reads the
   * whole log to find corruption.
   */
  async #verify({ topicId, partition, readsRecords }: RequestOf<typeof verifyReplica>): Promise<KeptLog> {
    const { registry, tasks } = this.#context
    const { log } = registry.require(partitionKey(topicId, partition))
    const { health } = log
    const isStillDamaged =
      health.corruptRanges.length > 0 && this.#verifiedAt.get(log) === health.corruptRangeChangeCount
    if (readsRecords && !isStillDamaged) {
      const isComplete = await health
        .verifyAll(() => tasks.isStopped)
        .catch((error: unknown) => {
          throw storageError(error)
        })
      if (!isComplete)
        throw new VltavaError('NOT_LEADER_OR_FOLLOWER', 'The log changed or closed during its verification.')
      this.#verifiedAt.set(log, health.corruptRangeChangeCount)
    }
    const localStartOffset = log.firstReadableOffset
    // If the objects end before the local log starts, this replica can read the offsets in between from nowhere.
    const gap = { startOffset: log.remoteRange?.endOffset ?? localStartOffset, endOffset: localStartOffset }
    return { localStartOffset, damaged: unionOf([gap, ...corruptOffsets(log)]) }
  }

  /** For a log that goes: the offsets that it has intact, while neither the log that stays (`kept`) nor the object store has them. */
  async #findLastCopies({
    topicId,
    partition,
    kept,
  }: RequestOf<typeof findLastCopies>): Promise<OffsetRange[]> {
    const { registry, image, copyGuard } = this.#context
    const log = registry.find(partitionKey(topicId, partition))?.log
    // A log that is not open may have anything, so all offsets that are damaged elsewhere count as last copies. The untrusted ranges
    // are those whose objects the metadata lists as damaged or lost.
    if (log === undefined)
      return unionOf([
        ...kept.damaged,
        ...untrustedRanges(partitionOf(image(), { topicId, partition })?.remoteLog?.damage),
      ])
    // Below its local start, the log that stays relies on the object store. So this checks the objects of those records.
    const damagedInStore = await copyGuard.damagedBelow(
      log,
      Math.min(kept.localStartOffset, log.logEndOffset),
    )
    const local = { startOffset: log.firstReadableOffset, endOffset: log.logEndOffset }
    // The repair of the other replica reads these offsets here, and so finds out if they are corrupt too.
    return unionOf(
      subtract(
        [...kept.damaged, ...damagedInStore].map((range) => intersection(range, local)),
        corruptOffsets(log),
      ),
    )
  }
}

function corruptOffsets({ health }: PartitionLog): OffsetRange[] {
  return health.corruptRanges.map(({ offset, endOffset }) => ({ startOffset: offset, endOffset }))
}
