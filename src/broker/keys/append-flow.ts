// Handles the `append` API, which writes records with an id and an optional condition. An item is one such write: one batch whose records
// all have the same key, or none.
// This file splits the request by partition; `PartitionAppend` then decides and appends the items of each.

import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { append } from '../../formats/protocol/keys/key-apis.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import { VltavaError } from '../../model/errors.ts'
import { MEMORY_BYTES_PER_ITEM } from '../../model/memory-budgets.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import { toPartitionError } from '../common/partition-error.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { LEADER_EPOCH_WAIT_MAX_MS } from '../requests/produce-handler.ts'
import { type ItemRequest, type ItemResult, type ItemValidator, validateItem } from './append-item.ts'
import { type KeyServices, requireKeyCount } from './key-requests.ts'
import { PartitionAppend } from './partition-append.ts'

type Request = RequestOf<typeof append>
type Response = ResponseOf<typeof append>
type PartitionRequest = Request['partitions'][number]

/** The items of a request for one partition that this broker leads. */
export interface AppendTarget {
  readonly role: LeaderRole
  readonly index: KeyIndex | null
  readonly items: readonly ItemRequest[]
  readonly payload: Uint8Array
  readonly deadlineMs: number
}

/**
 * Runs before the append to a partition, and resolves to the validator of its items. An erasure uses it to end the timers of its keys
 * before it appends their markers.
 */
type BeforeAppend = (target: AppendTarget) => Promise<ItemValidator>

export async function handleAppend(
  services: KeyServices,
  { partitions, timeoutMs }: Request,
  payload: Uint8Array,
  beforeAppend: BeforeAppend | null = null,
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
    const prepared = await Promise.all(
      partitions.map((target, i) =>
        prepare(services, target, payloads[i]!, { timeoutMs, beforeAppend }).catch(toPartitionError),
      ),
    )
    // All partitions append in one step, so that they share a fetch and an fsync on each replica.
    const results = prepared.map(async (one, i) =>
      one instanceof PartitionAppend
        ? { error: null, items: counted(await one.finish(), services, partitions[i]!) }
        : { error: one, items: [] },
    )
    return { partitions: await Promise.all(results) }
  } finally {
    pool?.free(heldBytes)
  }
}

async function prepare(
  services: KeyServices,
  target: PartitionRequest,
  payload: Uint8Array,
  { timeoutMs, beforeAppend }: { readonly timeoutMs: number; readonly beforeAppend: BeforeAppend | null },
): Promise<PartitionAppend> {
  const { registry, environment } = services
  const deadlineMs = environment.clock.monotonicMs() + timeoutMs
  const key = registry.keyOf(target.topicId, target.partition)
  await registry.whenLogCreated(key, timeoutMs)
  const partition = registry.require(key)
  await partition.whenEpochKnown(target.currentLeaderEpoch, Math.min(timeoutMs, LEADER_EPOCH_WAIT_MAX_MS))
  const role = partition.requireLeader()
  if (role.isInternal || role.limits.topicName === TIMERS_TOPIC)
    throw new VltavaError('INVALID_TOPIC', 'The topic is internal, so it takes no appends.')
  role.checkEpoch(target.currentLeaderEpoch)
  const validate =
    beforeAppend === null
      ? validateItem
      : await beforeAppend({ role, index: partition.keyIndex, items: target.items, payload, deadlineMs })
  const operation = new PartitionAppend(services, role, partition.keyIndex, deadlineMs)
  await operation.prepare(target.items, payload, validate)
  return operation
}

function counted(
  items: readonly ItemResult[],
  services: KeyServices,
  { topicId }: PartitionRequest,
): readonly ItemResult[] {
  // The counters of a deleted topic must not come back.
  if (!services.registry.appliedImage.topics.has(topicId)) return items
  const counters = services.counters.topic(topicId)
  counters.produceRequests++
  if (items.some(({ error }) => error !== null)) counters.failedProduceRequests++
  for (const { outcome } of items) {
    if (outcome === 'stored') counters.storedItems++
    else if (outcome === 'duplicate') counters.duplicateItems++
    else if (outcome === 'conflict') counters.conflictingItems++
  }
  return items
}
