// Publishes due timers in one transaction. Their tombstones in the timer topic are replicated before any target topic is written, which
// proves that this broker still leads. The transaction's marker then decides for the index: a commit ends the timers, and an abort makes
// them pending again. The next timer of a schedule is in the same transaction, so it exists exactly if the run was published.

import { AdaptiveTimeout } from '../../base/async/adaptive-timeout.ts'
import { buildSuccessors, fillBatch, type PartitionWrite } from '../../core/timers/publication.ts'
import { buildTombstones } from '../../core/timers/stored-timer.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { TransactionVerification } from '../partition/verification-guards.ts'
import type { Publisher } from './publisher-pool.ts'
import type { TimerLog } from './timer-log.ts'

export interface TimerTransactionOptions extends FeatureContext {
  readonly verifier: TransactionVerification
}

export interface Publication {
  /** The transactional id, with its producer id and epoch, under which the broker publishes. */
  readonly publisher: Publisher
  readonly writes: readonly (PartitionWrite & { readonly maxBytes: number })[]
  readonly timeoutMs: number
  readonly timestampMs: () => number
}

export interface WriteResult extends PartitionWrite {
  readonly error: VltavaError | null
}

interface BuiltWrite extends PartitionWrite {
  readonly batch: Uint8Array
}

/**
 * Adds the partitions to the transaction, commits the timers' tombstones to the timer topic, and then writes the records to their targets.
 * The caller ends the transaction. Throws if the coordinator or the timer topic fails; a target's failure is a result.
 */
export async function writeTransaction(
  options: TimerTransactionOptions,
  log: TimerLog,
  { publisher, writes, timeoutMs, timestampMs: readTime }: Publication,
): Promise<readonly WriteResult[]> {
  const { cpu, clock } = options.environment
  const { transactionalId, producerId, producerEpoch } = publisher
  // In transaction version 2 (KIP-890), `verify` adds a partition to the transaction. Adding all partitions at once costs the coordinator
  // one write, instead of one for each leader. The guard becomes invalid if the transaction's marker arrives meanwhile, so that nothing is
  // appended after that marker.
  const guard = log.role.verificationGuards.acquire(publisher, async () => {
    await Promise.all([log.role, ...writes].map((each) => options.verifier.verify(publisher, each, 2)))
  })
  await guard.verification
  guard.requireValid()
  // From here to the append there is no await: a cancellation either is in the index by now, or comes after the tombstone.
  const timestampMs = readTime()
  const built = writes.flatMap(({ topicId, partition, maxBytes, timers: planned }): BuiltWrite[] => {
    // Leave out the timers that may no longer be published, such as those that were cancelled or replaced since the writes were planned.
    const current = planned.filter(({ entry }) => log.mayPublish(entry))
    if (current.length === 0) return []
    const { builder, timers } = fillBatch(current, { maxBytes, timestampMs, cpu })
    const batch = builder.build({ producerId, producerEpoch, baseSequence: 0, isTransactional: true })
    return [{ topicId, partition, timers, batch }]
  })
  if (built.length === 0) return []
  const published = built.flatMap(({ timers }) => timers)
  const storedKeys = published.map(({ timer }) => timer.storedKey)
  const batches = [
    buildTombstones(storedKeys, timestampMs, cpu, publisher),
    ...buildSuccessors(published, timestampMs, cpu, publisher),
  ]
  // Measure this commit, and lengthen the targets' timeout accordingly. If the timer topic is slow, the targets probably are too, and a
  // timeout would waste the whole transaction.
  const timeout = new AdaptiveTimeout(clock)
  await timeout.run(0, () => log.commitCopies(batches))
  const errors = await options.peers.produce(built, {
    transactionalId,
    timeoutMs: timeout.atLeast(timeoutMs),
  })
  return built.map((write, i) => ({ ...write, error: errors[i]! }))
}
