// Handles the transactions that commit offsets to one partition of the offsets topic. The coordinator's memory runs ahead of its log and is
// never rolled back, so whatever the log would refuse must be refused here first. For that, a producer has only one write in flight at a
// time: the log's state of that producer is then current when it is checked, and stays so until the append.
//
// The `writer` buffers the coordinator's records, and appends them to the log. A marker is the control batch that ends a transaction.

import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { CoordinatorContext } from '../../core/groups/context.ts'
import type {
  CommitResults,
  Group,
  LogEndsByPartition,
  OffsetCommitRequest,
} from '../../core/groups/group.ts'
import type { GroupRecord } from '../../core/groups/group-records.ts'
import { BatchBuilder } from '../../formats/record/batch-builder.ts'
import { buildMarker } from '../../formats/record/transaction-marker.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import { OPEN_TRANSACTIONS_PER_PARTITION_MAX } from '../../model/limits.ts'
import type {
  TransactionalProducerIdentity,
  TransactionMarker,
  TransactionVersion,
} from '../../model/transactions/transaction.ts'
import type { ShardWriter } from '../coordinator-runtime/shard-writer.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { type TransactionVerification, VerificationGuards } from '../partition/verification-guards.ts'

/** Fits one empty record. The log's check of a producer reads only the batch header. */
const PROBE_BATCH_MAX_BYTES = 128

export interface TransactionalCommit {
  readonly request: OffsetCommitRequest
  readonly ends: LogEndsByPartition
  readonly producer: TransactionalProducerIdentity
  readonly version: TransactionVersion
}

export interface OffsetTransactionsOptions {
  readonly cpu: ChecksumsAndCodecs
  readonly role: LeaderRole
  readonly writer: ShardWriter<GroupRecord>
  readonly verifier: TransactionVerification
  readonly counts: { commits: number }
  readonly admitGroup: (groupId: string) => void
  readonly applyNow: <T>(groupId: string, operation: (group: Group, ctx: CoordinatorContext) => T) => T
}

export class OffsetTransactions {
  readonly #options: OffsetTransactionsOptions
  /**
   * A guard is a transaction's permission to write here, which its marker ends. So no write can follow the marker. These guards are
   * separate from the leader role's, which see a marker only when it is appended, and not while it is buffered.
   */
  readonly #guards = new VerificationGuards()
  /** By producer id, the groups for which its open transaction wrote offsets. */
  #open = new Map<number, Set<string>>()

  constructor(options: OffsetTransactionsOptions) {
    this.#options = options
  }

  restore(open: Map<number, Set<string>>): void {
    this.#open = open
  }

  onGroupDeleted(groupId: string): void {
    for (const groupIds of this.#open.values()) groupIds.delete(groupId)
  }

  /** Writes offsets as part of a transaction, once the transaction's coordinator has confirmed it. They stay pending until its marker. */
  async commit(groupId: string, commit: TransactionalCommit): Promise<CommitResults> {
    const { role, writer, verifier, admitGroup } = this.#options
    const { producer, version } = commit
    const { topicId, partition } = role
    const guard = this.#guards.acquire(producer, () =>
      verifier.verify(producer, { topicId, partition }, version),
    )
    await guard.verification
    while (writer.hasUncommitted(producer.producerId)) await writer.whenStored(producer.producerId)
    // No await from here to the write: a marker (TX-02) or a rebalance (KIP-447) must not come between.
    admitGroup(groupId)
    guard.requireValid()
    this.#admitProducer(producer)
    try {
      return this.#writePendingOffsets(groupId, commit)
    } finally {
      await writer.whenStored(groupId)
    }
  }

  /** Ends a transaction. Neither the state of its groups nor their memory budgets can refuse the marker (TX-24). */
  async writeMarker(marker: TransactionMarker, version: TransactionVersion): Promise<void> {
    const { cpu, role, writer, counts, applyNow } = this.#options
    const { producerId, commit } = marker
    while (writer.hasUncommitted(producerId)) await writer.whenStored(producerId)
    writer.requireWritable()
    role.log.producers.state.check(buildMarker(marker, 0, cpu), false, version)
    this.#guards.onMarker(marker, version)
    const groupIds = this.#open.get(producerId) ?? []
    this.#open.delete(producerId)
    writer.writeMarker(groupIds, marker, version)
    for (const groupId of groupIds) {
      const committed = applyNow(groupId, ({ offsets }) => offsets.endTransaction(producerId, commit))
      counts.commits += committed
    }
    await writer.whenStored(producerId)
  }

  /** Throws if the log would refuse a transactional batch of this producer. It finds that out by checking an empty batch, the probe. */
  #admitProducer(producer: TransactionalProducerIdentity): void {
    const { cpu, role } = this.#options
    const probe = new BatchBuilder({ cpu, maxBytes: PROBE_BATCH_MAX_BYTES })
    probe.tryAppend({ key: null, value: null, timestampMs: 0 })
    role.log.producers.state.check(probe.build({ ...producer, isTransactional: true }), false)
    // The log does not count the transactions that are still in the writer's buffer.
    if (this.#open.has(producer.producerId) || this.#open.size < OPEN_TRANSACTIONS_PER_PARTITION_MAX) return
    throw new VltavaError(
      'POLICY_VIOLATION',
      `Partition ${role.partition} of ${OFFSETS_TOPIC} has ${OPEN_TRANSACTIONS_PER_PARTITION_MAX} open transactions, the most allowed. Abort this one, and use fewer or shorter transactions.`,
    )
  }

  #writePendingOffsets(groupId: string, { request, ends, producer }: TransactionalCommit): CommitResults {
    const { writer, applyNow } = this.#options
    const { producerId } = producer
    // Collected apart from the context's records, which the shard writes outside any transaction.
    const records: GroupRecord[] = []
    const results = applyNow(groupId, (group, ctx) =>
      group.commit({ ...request, producerId }, ends, { ...ctx, records }),
    )
    if (records.length > 0) {
      writer.writeInTransaction(groupId, records, producer)
      this.#open.set(producerId, (this.#open.get(producerId) ?? new Set<string>()).add(groupId))
    }
    return results
  }
}
