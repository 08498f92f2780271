// Finds and aborts hanging transactions. Such a transaction is open in a partition, and no coordinator will end it: an unclean election has
// lost its marker or its state.
//
// A coordinator lists a partition in a transaction from before the first batch until the marker is committed. So a transaction hangs if it
// is open both before and after every coordinator has denied having it.
//
// A partition knows only the producer id of a transaction, so every coordinator is asked for its transactional id. The *state partitions*
// are those of the coordinators' internal topic, and the leader of each is a coordinator.

import { settledWithin } from '../../base/async/waiting.ts'
import { groupBy } from '../../base/collections.ts'
import type { ClusterImage, PartitionImage } from '../../core/metadata/cluster-image.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { identifyTransactions, type listHangingTransactions } from '../../formats/protocol/transactions.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey, type TopicPartition } from '../../model/ids.ts'
import { TRANSACTIONS_PER_RESPONSE_MAX } from '../../model/limits.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import { findCoordinatorTopic, TRANSACTION_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { MarkerWriter } from './marker-writer.ts'
import type { TransactionCoordinator } from './transaction-coordinator.ts'

/** The coordinator epoch in an abort marker that an operator has ordered, and that no coordinator has written. */
const OPERATOR_COORDINATOR_EPOCH = -1

export interface TransactionAdminContext extends FeatureContext {
  readonly transactions: TransactionCoordinator
  readonly markers: MarkerWriter
}

interface Suspect extends TopicPartition {
  readonly role: LeaderRole
  readonly producerId: number
  readonly producerEpoch: number
  readonly firstOffset: Offset
  readonly startedAtMs: number
  /** The log's object for the open transaction. It is compared by identity, because the log replaces it at every batch of the producer. */
  readonly entry: object | undefined
}

export async function findHangingTransactions(
  context: TransactionAdminContext,
  isVisible: (topic: string) => boolean,
): Promise<ResponseOf<typeof listHangingTransactions>> {
  const { registry, environment } = context
  const suspects: (Suspect & { readonly topic: string })[] = []
  for (const { topicId, partition, leader: role } of registry.hostedPartitions) {
    const open = role?.log.transactions.openTransactions() ?? []
    const topic = registry.appliedImage.topics.get(topicId)?.name
    if (role === null || open.length === 0 || topic === undefined || !isVisible(topic)) continue
    for (const one of open)
      suspects.push({
        ...one,
        topic,
        topicId,
        partition,
        role,
        entry: role.log.transactions.openTransactionOf(one.producerId),
      })
  }
  suspects.sort((a, b) => a.startedAtMs - b.startedAtMs)
  const hanging: typeof suspects = []
  while (suspects.length > 0 && hanging.length <= TRANSACTIONS_PER_RESPONSE_MAX) {
    const page = suspects.splice(0, TRANSACTIONS_PER_RESPONSE_MAX)
    const ids = await askCoordinators(context, page)
    hanging.push(
      ...page.filter((suspect, i) => ids[i] === null && isStillOpen(suspect) && !hasGrown(suspect)),
    )
  }
  const nowMs = environment.clock.wallMs()
  return {
    transactions: hanging
      .slice(0, TRANSACTIONS_PER_RESPONSE_MAX)
      .map((one) => ({ ...one, ageMs: Math.max(0, Math.round(nowMs - one.startedAtMs)) })),
    hasMore: hanging.length > TRANSACTIONS_PER_RESPONSE_MAX,
  }
}

/** Returns false if no open transaction begins at the offset. Refuses a live one, whose other partitions could still commit. */
export async function abortHangingTransaction(
  context: TransactionAdminContext,
  { topicId, partition, firstOffset }: TopicPartition & { readonly firstOffset: Offset },
): Promise<boolean> {
  const role = context.registry.require(partitionKey(topicId, partition)).requireLeader()
  const open = role.log.transactions.openTransactions().find((one) => one.firstOffset === firstOffset)
  if (open === undefined) return false
  const suspect = {
    ...open,
    topicId,
    partition,
    role,
    entry: role.log.transactions.openTransactionOf(open.producerId),
  }
  const [transactionalId] = await askCoordinators(context, [suspect])
  if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
  if (!isStillOpen(suspect)) return false
  const { producerId, producerEpoch } = suspect
  if (transactionalId !== null || hasGrown(suspect)) {
    const detail = `The transaction at offset ${firstOffset} is not hanging: its coordinator will end it. To abort it now, use the transactional id that "vltava transaction list" shows for producer ${producerId}.`
    throw new VltavaError('INVALID_TXN_STATE', detail)
  }
  const marker = { producerId, producerEpoch, commit: false, coordinatorEpoch: OPERATOR_COORDINATOR_EPOCH }
  // The last argument is the transaction version.
  await context.markers.write({ topicId, partition }, marker, 1)
  context.environment.log.warn('hanging-transaction-aborted', { topicId, partition, producerId, firstOffset })
  return true
}

/** Returns the transactional id of each suspect, or null where every coordinator has denied having that transaction. */
async function askCoordinators(
  context: TransactionAdminContext,
  suspects: readonly Suspect[],
): Promise<readonly (string | null)[]> {
  const { transactionalIds, isComplete } = await identifyInCluster(context, suspects)
  if (isComplete || !transactionalIds.includes(null)) return transactionalIds
  const detail = `Whether a transaction is hanging cannot be checked until every partition of ${TRANSACTIONS_TOPIC} has a leader that responds.`
  throw new VltavaError('COORDINATOR_NOT_AVAILABLE', detail, { definite: true })
}

/**
 * Whether the producer has appended a batch since it became a suspect. That batch may belong to a transaction that began after the
 * coordinators responded, and an abort marker would abort it too.
 */
function hasGrown(suspect: Suspect): boolean {
  return suspect.role.log.transactions.openTransactionOf(suspect.producerId) !== suspect.entry
}

function isStillOpen({ role, producerId, firstOffset }: Suspect): boolean {
  return !role.hasEnded && role.log.transactions.openTransactionOf(producerId)?.firstOffset === firstOffset
}

const LOOKUP_TIMEOUT_MS = 2_000

type Request = RequestOf<typeof identifyTransactions>
type StatePartitions = NonNullable<Request['statePartitions']>

export function statePartitionsIn(image: ClusterImage): readonly PartitionImage[] {
  return findCoordinatorTopic(image, TRANSACTION_COORDINATOR_TOPIC)?.partitions ?? []
}

/**
 * Returns the transactional id of each wanted transaction, or null if this broker's coordinator does not have it. It throws if this broker
 * is behind the leader epochs of `statePartitions`, because it could then wrongly deny a transaction.
 */
export function identifyLocally(
  context: TransactionAdminContext,
  wanted: Request['transactions'],
  statePartitions: StatePartitions,
): readonly (string | null)[] {
  const { nodeId, transactions } = context
  const loaded = new Set(transactions.loadedPartitions())
  const known = statePartitionsIn(context.image())
  for (const { partition, leaderEpoch } of statePartitions) {
    if (loaded.has(partition) && (known[partition]?.leaderEpoch ?? -1) >= leaderEpoch) continue
    const detail = `Broker ${nodeId} has not loaded partition ${partition} of ${TRANSACTIONS_TOPIC}.`
    throw new VltavaError('NOT_COORDINATOR', detail)
  }
  const producerIds = new Set(wanted.map(({ producerId }) => producerId))
  const ids = new Map<string, string | null>(wanted.map((one) => [lookupKey(one), null]))
  for (const { transactionalId, producerId, partitions } of transactions.openTransactions()) {
    if (!producerIds.has(producerId)) continue
    for (const { topicId, partition } of partitions) {
      const key = lookupKey({ topicId, partition, producerId })
      if (ids.has(key)) ids.set(key, transactionalId)
    }
  }
  return wanted.map((one) => ids.get(lookupKey(one)) ?? null)
}

/** Asks all coordinators. Only if the result `isComplete` does a null mean that none has the transaction. */
export async function identifyInCluster(
  context: TransactionAdminContext,
  transactions: Request['transactions'],
): Promise<{ readonly transactionalIds: readonly (string | null)[]; readonly isComplete: boolean }> {
  const byLeader = groupBy(statePartitionsIn(context.newestImage()), ({ leader }) => leader)
  const responses: (readonly (string | null)[])[] = []
  const queries = [...byLeader].map(async ([leader, statePartitions]) => {
    if (leader === context.nodeId) responses.push(identifyLocally(context, transactions, statePartitions))
    else if (leader !== null) {
      const request = { transactions, statePartitions }
      const timeout = { timeoutMs: LOOKUP_TIMEOUT_MS }
      const { body } = await context.peers.toBroker(leader, identifyTransactions, request, timeout)
      responses.push(body.transactionalIds)
    }
  })
  await settledWithin(context.environment.clock, queries, LOOKUP_TIMEOUT_MS)
  return {
    transactionalIds: transactions.map((_, i) => responses.find((ids) => ids[i] !== null)?.[i] ?? null),
    isComplete: byLeader.size > 0 && responses.length === byLeader.size,
  }
}

function lookupKey({ topicId, partition, producerId }: Request['transactions'][number]): string {
  return `${partitionKey(topicId, partition)}/${producerId}`
}
