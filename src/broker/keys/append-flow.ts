// Handles the `append` API: hands the items of each partition to its leader.
import { VltavaError } from '../../model/errors.ts'
import { MEMORY_BYTES_PER_ITEM } from '../../model/memory-budgets.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { RequestOf, ResponseOf } from '../../protocol/api.ts'
import type { append } from '../../protocol/keys/key-apis.ts'
import { toPartitionError } from '../common/partition-error.ts'
import { LEADER_EPOCH_WAIT_MAX_MS } from '../requests/produce-flow.ts'
import { type KeyServices, requireKeyCount } from './key-requests.ts'
import { PartitionAppend } from './partition-append.ts'

type Request = RequestOf<typeof append>
type Response = ResponseOf<typeof append>
type PartitionRequest = Request['partitions'][number]

export async function handleAppend(
  services: KeyServices,
  { partitions, timeoutMs }: Request,
  payload: Uint8Array,
): Promise<Response> {
  let end = 0
  let itemCount = 0
  const payloads = partitions.map(({ items }) => {
    const start = end
    for (const { batchBytes } of items) end += batchBytes
    itemCount += items.length
    return payload.subarray(start, end)
  })
  requireKeyCount(itemCount)
  if (end !== payload.length)
    throw new VltavaError(
      'INVALID_REQUEST',
      `The payload has ${payload.length} bytes, the items name ${end}.`,
    )
  const pool = services.environment.listenerCapacity?.memoryPool
  // The accepted items are copied into one buffer.
  const heldBytes = itemCount * MEMORY_BYTES_PER_ITEM.append + payload.length
  pool?.hold(heldBytes)
  try {
    return {
      partitions: await Promise.all(
        partitions.map((target, i) => appendToPartition(services, target, payloads[i]!, timeoutMs)),
      ),
    }
  } finally {
    pool?.free(heldBytes)
  }
}

async function appendToPartition(
  services: KeyServices,
  target: PartitionRequest,
  payload: Uint8Array,
  timeoutMs: number,
): Promise<Response['partitions'][number]> {
  const { registry, environment } = services
  const deadlineMs = environment.clock.monotonicMs() + timeoutMs
  let operation: PartitionAppend
  try {
    const key = registry.keyOf(target.topicId, target.partition)
    await registry.whenLogCreated(key, timeoutMs)
    const partition = registry.require(key)
    await partition.whenEpochKnown(target.currentLeaderEpoch, Math.min(timeoutMs, LEADER_EPOCH_WAIT_MAX_MS))
    const role = partition.requireLeader()
    if (role.isInternal || role.limits.topicName === TIMERS_TOPIC)
      throw new VltavaError('INVALID_TOPIC', 'The topic is internal, so it takes no appends.')
    role.checkEpoch(target.currentLeaderEpoch)
    operation = new PartitionAppend(services, role, partition.keyIndex, deadlineMs)
  } catch (thrown) {
    return { error: toPartitionError(thrown), items: [] }
  }
  const counters = services.counters.topic(target.topicId)
  counters.produceRequests++
  const items = await operation.run(target.items, payload)
  if (items.some(({ error }) => error !== null)) counters.failedProduceRequests++
  for (const { outcome } of items) {
    if (outcome === 'stored') counters.storedItems++
    else if (outcome === 'duplicate') counters.duplicateItems++
    else if (outcome === 'conflict') counters.conflictingItems++
  }
  return { error: null, items }
}
