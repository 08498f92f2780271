// Serves `replica-read`, with which another replica copies a range of this log to repair corrupt records.
import { totalBytes } from '../../base/bytes.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { replicaRead } from '../../formats/protocol/replica-read.ts'
import type { OutgoingMessage } from '../../io/net/connection.ts'
import type { Call } from '../../io/net/router.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionKey } from '../../model/ids.ts'
import { toPartitionError } from '../common/partition-error.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { readWithinBudget } from './budgeted-read.ts'
import type { ResponseMemoryBudget } from './response-memory-budget.ts'

type RepairReadResponse = Required<OutgoingMessage<ResponseOf<typeof replicaRead>>>

export function handleRepairRead(
  { body, connection, response }: Call<typeof replicaRead>,
  registry: PartitionRegistry,
  budget: ResponseMemoryBudget,
): Promise<RepairReadResponse> {
  const options = { budget, connection, response, maxBytes: body.maxBytes, priority: 'follower' } as const
  return readWithinBudget(options, () => readRange(registry, body))
}

async function readRange(
  registry: PartitionRegistry,
  request: RequestOf<typeof replicaRead>,
): Promise<RepairReadResponse> {
  const { topicId, partition, offset, endOffset, maxBytes } = request
  try {
    const replica = registry.require(partitionKey(topicId, partition))
    const { log } = replica
    if (offset >= log.logEndOffset) {
      throw new VltavaError('OFFSET_OUT_OF_RANGE', `The log of this replica ends at ${log.logEndOffset}.`)
    }
    const cleanedBefore = log.compaction.level.cleanedBelow
    const read = { offset, isolation: 'logEndOffset', atLeastOneBatch: true } as const
    const inRange = await replica.read({ ...read, endOffset, maxBytes })
    // If no batch fits in the requested range, read one batch past its end: compaction may have replaced several batches with one
    // empty batch that extends beyond the corrupt range.
    const { batches } = inRange.batches.length > 0 ? inRange : await replica.read({ ...read, maxBytes: 1 })
    // The response also says how far this log is compacted, so that the other replica can tell whether these batches fit into its log.
    // Records may be missing below `compactedBelow`, and tombstones below `removedBelow`. Below `cleanedBelow`, compaction is complete. A
    // compaction or a repair may have finished during the read, so `cleanedBelow` is the lower of its values before and after.
    const { compactedBelow, removedBelow, level } = log.compaction
    const offsets = {
      compactedBelow,
      removedBelow,
      cleanedBelow: Math.min(cleanedBefore, level.cleanedBelow),
    }
    return { body: { error: null, batchesBytes: totalBytes(batches), ...offsets }, payload: batches }
  } catch (thrown) {
    const offsets = { compactedBelow: 0, removedBelow: 0, cleanedBelow: 0 }
    return { body: { error: toPartitionError(thrown), batchesBytes: 0, ...offsets }, payload: [] }
  }
}
