// Finds the transactional id of a transaction that is open in a partition. The partition knows only the producer id, so every coordinator
// is asked whether it has such a transaction. One that no coordinator has is hanging: nothing will end it.
//
// The *state partitions* are those of the coordinators' internal topic. The leader of each is a coordinator.
import { settledWithin } from '../../base/async/settled-within.ts'
import { groupBy } from '../../base/group-by.ts'
import type { ClusterImage, PartitionImage } from '../../core/metadata/cluster-image.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import { identifyTransactions } from '../../formats/protocol/transactions/transaction-admin.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionKey } from '../../model/ids.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import { findCoordinatorTopic, TRANSACTION_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { TransactionCoordinator } from './transaction-coordinator.ts'

const LOOKUP_TIMEOUT_MS = 2_000

type Request = RequestOf<typeof identifyTransactions>
type StatePartitions = NonNullable<Request['statePartitions']>

export interface LookupOptions
  extends Pick<FeatureContext, 'nodeId' | 'environment' | 'image' | 'newestImage' | 'peers' | 'registry'> {
  readonly transactions: Pick<TransactionCoordinator, 'loadedPartitions' | 'openTransactions'>
}

export function statePartitionsIn(image: ClusterImage): readonly PartitionImage[] {
  return findCoordinatorTopic(image, TRANSACTION_COORDINATOR_TOPIC)?.partitions ?? []
}

/**
 * Returns the transactional id of each wanted transaction, or null if this broker's coordinator does not have it. It throws if this broker
 * is behind the leader epochs of `statePartitions`, because it could then wrongly deny a transaction.
 */
export function identifyLocally(
  options: LookupOptions,
  wanted: Request['transactions'],
  statePartitions: StatePartitions,
): readonly (string | null)[] {
  const { nodeId, transactions } = options
  const loaded = new Set(transactions.loadedPartitions())
  const known = statePartitionsIn(options.image())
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
  options: LookupOptions,
  transactions: Request['transactions'],
): Promise<{ readonly transactionalIds: readonly (string | null)[]; readonly isComplete: boolean }> {
  const byLeader = groupBy(statePartitionsIn(options.newestImage()), ({ leader }) => leader)
  const responses: (readonly (string | null)[])[] = []
  const queries = [...byLeader].map(async ([leader, statePartitions]) => {
    if (leader === options.nodeId) responses.push(identifyLocally(options, transactions, statePartitions))
    else if (leader !== null) {
      const request = { transactions, statePartitions }
      const timeout = { timeoutMs: LOOKUP_TIMEOUT_MS }
      const { body } = await options.peers.toBroker(leader, identifyTransactions, request, timeout)
      responses.push(body.transactionalIds)
    }
  })
  await settledWithin(options.environment.clock, queries, LOOKUP_TIMEOUT_MS)
  return {
    transactionalIds: transactions.map((_, i) => responses.find((ids) => ids[i] !== null)?.[i] ?? null),
    isComplete: byLeader.size > 0 && responses.length === byLeader.size,
  }
}

function lookupKey({ topicId, partition, producerId }: Request['transactions'][number]): string {
  return `${partitionKey(topicId, partition)}/${producerId}`
}
