// Publishes due timers in one transaction. Their tombstones are committed in the timer topic before any target is written, which
// proves that this broker still leads it. The marker then ends the timers, or releases them: the index needs no other outcome.
import { type ClusterImage, partitionOf } from '../../metadata/cluster-image.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Connection } from '../../net/connection.ts'
import { fromWireError } from '../../protocol/error-schema.ts'
import { produce } from '../../protocol/produce.ts'
import { fillBatch, type PartitionWrite } from '../../timers/publication.ts'
import { buildTombstones } from '../../timers/stored-timer.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { TransactionVerification } from '../partition/verification-guards.ts'
import type { Publisher } from './publisher-pool.ts'
import type { TimerLog } from './timer-log.ts'

const RESPONSE_GRACE_MS = 500

export interface TimerTransactionOptions {
  readonly environment: BrokerEnvironment
  readonly newestImage: () => ClusterImage
  readonly connect: (brokerId: NodeId) => Promise<Connection>
  readonly verifier: TransactionVerification
}

export interface Publication {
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

/** Does everything but end the transaction. Throws if the coordinator or the timer topic fails; a target's failure is a result. */
export async function writeTransaction(
  options: TimerTransactionOptions,
  log: TimerLog,
  { publisher, writes, timeoutMs, timestampMs: readTime }: Publication,
): Promise<readonly WriteResult[]> {
  const { cpu } = options.environment
  const { transactionalId, producerId, producerEpoch } = publisher
  // Adding all partitions at once costs the coordinator one write, instead of one for each leader.
  const guard = log.role.verificationGuards.acquire(publisher, async () => {
    await Promise.all([log.role, ...writes].map((each) => options.verifier.verify(publisher, each, 2)))
  })
  await guard.verification
  guard.requireValid()
  // From here to the append there is no await: a cancellation either is in the index by now, or comes after the tombstone.
  const timestampMs = readTime()
  const built = writes.flatMap(({ topicId, partition, maxBytes, timers: planned }): BuiltWrite[] => {
    const current = planned.filter(({ entry }) => log.index.isLatest(entry))
    if (current.length === 0) return []
    const { builder, timers } = fillBatch(current, { maxBytes, timestampMs, cpu })
    const batch = builder.build({ producerId, producerEpoch, baseSequence: 0, isTransactional: true })
    return [{ topicId, partition, timers, batch }]
  })
  if (built.length === 0) return []
  const storedKeys = built.flatMap(({ timers }) => timers.map(({ timer }) => timer.storedKey))
  await log.commit([buildTombstones(storedKeys, timestampMs, cpu, publisher)])
  const byLeader = new Map<NodeId | null, BuiltWrite[]>()
  for (const write of built) {
    const leader = partitionOf(options.newestImage(), write)?.leader ?? null
    if (!byLeader.has(leader)) byLeader.set(leader, [])
    byLeader.get(leader)!.push(write)
  }
  const sends = [...byLeader].map(([leader, each]) =>
    send(options, leader, each, { transactionalId, timeoutMs }),
  )
  return (await Promise.all(sends)).flat()
}

async function send(
  { connect, newestImage }: TimerTransactionOptions,
  leader: NodeId | null,
  writes: readonly BuiltWrite[],
  { transactionalId, timeoutMs }: { readonly transactionalId: string; readonly timeoutMs: number },
): Promise<WriteResult[]> {
  const partitions = writes.map(({ topicId, partition, batch }) => ({
    topicId,
    partition,
    currentLeaderEpoch: partitionOf(newestImage(), { topicId, partition })?.leaderEpoch ?? -1,
    batchesBytes: batch.length,
    pipelined: false,
  }))
  try {
    if (leader === null) throw new VltavaError('LEADER_NOT_AVAILABLE')
    const connection = await connect(leader)
    const { body } = await connection.request(
      produce,
      { acks: -1, timeoutMs, partitions, transactionalId },
      { timeoutMs: timeoutMs + RESPONSE_GRACE_MS, payload: writes.map(({ batch }) => batch) },
    )
    return writes.map((write, i) => {
      const { error } = body.partitions[i]!
      return { ...write, error: error && fromWireError(error) }
    })
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    return writes.map((write) => ({ ...write, error }))
  }
}
