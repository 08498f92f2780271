// Compares a follower's last batch with the leader's batch at that offset. Equal leader epochs usually prove that two logs are equal. But
// a node whose disk was rolled back can use an epoch twice, for different records. A conflict of their metadata keeps two such
// histories apart, until a forced recovery ends it. So a log from before a recovery is compared before it may join the ISR.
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

/** The checksum covers the producer and the timestamps too, so two histories do not end in the same batch by chance. */
export async function compareLastBatch(
  peers: Pick<Peers, 'toBroker'>,
  leaderId: NodeId,
  log: PartitionLog,
): Promise<BatchComparison> {
  const { topicId, partition, logEndOffset: endOffset } = log
  const range = { offset: endOffset - 1, endOffset, maxBytes: 1 }
  if (log.health.corruptRangeAt(range.offset) !== undefined) return 'incomparable'
  // Compaction may have applied the outcome of a transaction whose marker a power loss has taken since.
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
