// Compares a follower's last batch with the leader's batch at that offset. Equal leader epochs usually prove that two logs are equal. But a
// node whose disk was restored from an old copy can use an epoch twice, for different records. Normally the nodes of two such histories
// notice that their metadata differs, and do not replicate from each other. A forced recovery gives them the same metadata again. So a log
// from before a forced recovery is compared before it may join the ISR.
import { AssertionError } from '../../base/assert.ts'
import type { BatchComparison } from '../../core/replication/partition-follower.ts'
import { fromWireError } from '../../formats/protocol/error-schema.ts'
import { replicaRead } from '../../formats/protocol/replica-read.ts'
import { baseOffsetOf, crcOf, HEADER_BYTES } from '../../formats/record/batch-format.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Peers } from '../cluster/peers.ts'

const REQUEST_TIMEOUT_MS = 5_000

/**
 * Compares the checksums of the two batches. They cover the producer and the timestamps too, so two histories do not match by chance.
 * @returns `incomparable` if this log's batch is corrupt, if either disk lacks the batch, or if compaction may have changed the log;
 * `failed` after any other error
 */
export async function compareLastBatch(
  peers: Pick<Peers, 'toBroker'>,
  leaderId: NodeId,
  log: PartitionLog,
): Promise<BatchComparison> {
  const { topicId, partition, logEndOffset: endOffset } = log
  const range = { offset: endOffset - 1, endOffset, maxBytes: 1 }
  if (log.health.corruptRangeAt(range.offset) !== undefined) return 'incomparable'
  // In a compacted log that has had transactions, an equal last batch proves too little. Compaction may have treated a transaction as
  // committed, and a power loss may then have removed its marker. This log would keep records that the forced recovery has aborted.
  if (log.compaction.compactedBelow > 0 && log.producers.transactionsFlag.isSet) return 'incomparable'
  try {
    const request = { topicId, partition, ...range }
    const { body, payload } = await peers.toBroker(leaderId, replicaRead, request, {
      timeoutMs: REQUEST_TIMEOUT_MS,
    })
    if (body.error !== null) throw fromWireError(body.error)
    const [own] = await log.read({ ...range, atLeastOneBatch: true })
    if (own === undefined || payload.length < HEADER_BYTES) return 'incomparable'
    const baseOffset = baseOffsetOf(own, 0)
    if (baseOffset === baseOffsetOf(payload, 0) && crcOf(own, 0) === crcOf(payload, 0)) return 'same'
    return baseOffset < Math.max(body.compactedBelow, log.compaction.compactedBelow)
      ? 'incomparable'
      : 'different'
  } catch (thrown) {
    if (thrown instanceof AssertionError) throw thrown
    const { code } = toVltavaError(thrown)
    return code === 'OFFSET_OUT_OF_RANGE' || code === 'OFFSET_MOVED_TO_TIERED_STORAGE'
      ? 'incomparable'
      : 'failed'
  }
}
