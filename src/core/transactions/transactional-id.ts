// What a transaction coordinator stores for each transactional id, the state machine that changes it, and its timeout
// (docs/adr/0056-the-stored-decision-ends-a-transaction.md). The *owner* of an id is the producer that currently uses it.
//
//   empty -> ongoing -> prepare-commit | prepare-abort -> complete-commit | complete-abort -> ongoing | empty
//
// From the stored state and a request, a transition computes what the coordinator must store and do next, or refuses the request with a
// VltavaError. The stored prepare state is the decision; the markers in the partitions follow it. In transaction version 2 (KIP-890), each
// commit or abort raises the producer epoch. In version 1, only the coordinator's own abort does, and the client adds each partition
// itself. Version 2 can also abort while no transaction is ongoing, which leads straight to complete-abort.
import { VltavaError } from '../../model/errors.ts'
import { PartitionMap, type TopicName, type TopicPartition } from '../../model/ids.ts'
import {
  AUTOMATIC_TRANSACTIONAL_ID_EXPIRATION_MS,
  PARTITIONS_PER_TRANSACTION_MAX,
  TOPICS_PER_TRANSACTION_MAX,
} from '../../model/limits.ts'
import type {
  ProducerIdAndEpoch,
  TransactionalProducerIdentity,
  TransactionState,
  TransactionVersion,
} from '../../model/transactions.ts'

/** The highest epoch that a producer is given. The one above is reserved for the markers of its last transaction. */
export const ASSIGNED_EPOCH_MAX = 32_766

export interface TransactionPartition extends TopicPartition {
  readonly topic: TopicName
}

/** What raised the epoch: InitProducerId, EndTxn, or an abort by the coordinator. The order is stored. */
export const EPOCH_BUMP_CAUSES = ['init', 'end', 'abort'] as const

interface PreviousProducer extends ProducerIdAndEpoch {
  readonly cause: (typeof EPOCH_BUMP_CAUSES)[number]
}

export interface TransactionView extends ProducerIdAndEpoch {
  readonly transactionalId: string
  readonly state: TransactionState
  readonly timeoutMs: number
  /** Wall time; -1 before the first transaction of a producer. */
  readonly startedAtMs: number
  readonly updatedAtMs: number
  readonly partitions: readonly TransactionPartition[]
}

/** The whole state of a transactional id, as each record stores it. In a prepare state, id and epoch are those of the markers. */
export interface TransactionMetadata extends TransactionView {
  /** The owner's id and epoch before the last bump, which it may not know of. null once a transaction begins or a producer takes over. */
  readonly previous: PreviousProducer | null
  /**
   * Set in a prepare state if the producer id has used up its epochs, or is from before a forced recovery. The markers still carry the old
   * id, and the owner's next transaction uses this new one, from epoch 0. Otherwise null.
   */
  readonly nextProducerId: number | null
  /** The transaction version (KIP-890) of the last commit or abort. It is 2 if that decision raised the producer epoch. */
  readonly version: TransactionVersion
  /** How long the transaction had been open when this state was written, by monotonic clocks (TX-28). */
  readonly elapsedMs: number
  /** Whether a client generated the id. */
  readonly automatic: boolean
}

/** Whether the outcome is decided, and the markers are being written. */
export function isPrepared({ state }: TransactionView): boolean {
  return state === 'prepare-commit' || state === 'prepare-abort'
}

export function isOpen(transaction: TransactionView): boolean {
  return transaction.state === 'ongoing' || isPrepared(transaction)
}

/** Identifies one transaction of an id. The epoch alone does not, because in transaction version 1 a producer keeps it. */
export type TransactionIdentity = Pick<TransactionView, 'producerId' | 'producerEpoch' | 'startedAtMs'>

export function isSameTransaction(a: TransactionIdentity, b: TransactionIdentity): boolean {
  return (
    a.producerId === b.producerId && a.producerEpoch === b.producerEpoch && a.startedAtMs === b.startedAtMs
  )
}

/** The id and epoch with which the owner writes next. */
export function currentProducer({
  producerId,
  producerEpoch,
  nextProducerId,
}: TransactionMetadata): ProducerIdAndEpoch {
  return nextProducerId === null
    ? { producerId, producerEpoch }
    : { producerId: nextProducerId, producerEpoch: 0 }
}

export interface TransitionContext {
  readonly wallMs: number
  /** An unused producer id, once the transition has asked for one. */
  readonly newProducerId: number | null
  /**
   * Producer ids below this one were handed out before a forced recovery, which may have lost their latest epochs. A raised epoch could
   * repeat one of those, so such a producer gets a new id instead. Default 0.
   */
  readonly firstProducerId?: number
}

export type Transition =
  /** Store `next`, then respond with its current producer. */
  | { readonly kind: 'respond'; readonly next: TransactionMetadata }
  /** Store `next`, which is in a prepare state, and repeat the request once its markers are written. */
  | { readonly kind: 'await-markers'; readonly next: TransactionMetadata }
  /** Repeat the request with `newProducerId`. */
  | { readonly kind: 'allocate-producer-id' }

export interface InitRequest {
  readonly transactionalId: string
  readonly transactionTimeoutMs: number
  /** The caller's id and epoch (KIP-360); null takes the transactional id from whoever has it. */
  readonly current: ProducerIdAndEpoch | null
  /** Whether the client generated the transactional id. Such an id may expire sooner. */
  readonly automatic: boolean
}

export interface AddPartitionsRequest<Partition = TransactionPartition>
  extends TransactionalProducerIdentity {
  readonly partitions: readonly Partition[]
}

export interface EndRequest extends TransactionalProducerIdentity {
  readonly commit: boolean
  readonly version: TransactionVersion
}

type Stored = TransactionMetadata | undefined

const ALLOCATE_PRODUCER_ID: Transition = { kind: 'allocate-producer-id' }

/**
 * Kafka's InitProducerId: aborts any ongoing transaction, and then raises the producer epoch. `stored.previous` is the producer's earlier
 * id and epoch, with the cause of the change. The caller's id and epoch decide:
 * - If they are null or the current ones, the call goes ahead. An open transaction ends first, and the request is then repeated.
 * - If they are the previous ones, the call is a retry and gets the current epoch. After the coordinator's `abort` it goes ahead instead.
 * - Any others are fenced.
 */
export function initProducer(stored: Stored, request: InitRequest, ctx: TransitionContext): Transition {
  const { transactionalId, transactionTimeoutMs: timeoutMs, current, automatic } = request
  if (stored !== undefined) {
    if (current !== null && !isCurrent(stored, current)) {
      if (!isSameProducer(stored.previous, current)) throw fencedError(stored, current)
      // The caller missed the response that carried the current epoch.
      if (stored.previous?.cause !== 'abort') return { kind: 'respond', next: { ...stored, timeoutMs } }
    }
    if (isOpen(stored)) {
      const next = isPrepared(stored) ? stored : abortByCoordinator(stored, ctx.wallMs)
      // A producer that is being replaced must not recover from the abort and take the id back.
      const isReplaced = current === null && next.previous?.cause === 'abort'
      return { kind: 'await-markers', next: isReplaced ? { ...next, previous: null } : next }
    }
  }
  const producer = nextProducer(stored, ctx)
  if (producer === null) return ALLOCATE_PRODUCER_ID
  const next: TransactionMetadata = {
    transactionalId,
    ...producer,
    state: 'empty',
    timeoutMs,
    startedAtMs: -1,
    updatedAtMs: ctx.wallMs,
    partitions: [],
    previous: current && asPrevious(current, 'init'),
    nextProducerId: null,
    version: 1,
    elapsedMs: 0,
    automatic,
  }
  return { kind: 'respond', next }
}

/** Begins the transaction if none is open. `next` is the stored state itself if that has all the partitions. */
export function addPartitions(
  found: Stored,
  request: AddPartitionsRequest,
  { wallMs }: TransitionContext,
): Transition {
  const stored = requireCurrent(found, request)
  if (isPrepared(stored)) return { kind: 'await-markers', next: stored }
  const added = missingPartitions(stored, request.partitions)
  if (added.length === 0) return { kind: 'respond', next: stored }
  const partitions = [...stored.partitions, ...added]
  requireWithinLimits(partitions)
  const begun =
    stored.state === 'ongoing' ? stored : { ...stored, startedAtMs: wallMs, elapsedMs: 0, previous: null }
  return { kind: 'respond', next: { ...begun, state: 'ongoing', partitions, updatedAtMs: wallMs } }
}

/** The check for version 1 batches. It never waits for markers: that could carry a late batch into the next transaction. */
export function checkPartitions(found: Stored, request: AddPartitionsRequest): Transition {
  const stored = requireCurrent(found, request)
  if (isPrepared(stored)) throw new VltavaError('CONCURRENT_TRANSACTIONS')
  const [missing] = missingPartitions(stored, request.partitions)
  if (missing === undefined) return { kind: 'respond', next: stored }
  throw new VltavaError(
    'TRANSACTION_ABORTABLE',
    `Partition ${missing.partition} of ${missing.topic} is not in an open transaction of ${quotedId(stored)}. Add it before you write to it.`,
  )
}

/**
 * Stores the decision to commit or abort. A repeated request gets the stored outcome.
 * In version 2, the markers carry the raised epoch. If the producer needs a new id, as when its epochs are used up, `nextProducerId` holds
 * that id until the markers are written. Without an ongoing transaction there are no markers to write, so the state is complete at once.
 */
export function endTransaction(found: Stored, request: EndRequest, ctx: TransitionContext): Transition {
  if (found !== undefined && hasEndedEpoch(found, request)) return repeatOutcome(found, request, ctx)
  const stored = requireCurrent(found, request)
  const { commit, version } = request
  const decided = { ...stored, version, updatedAtMs: ctx.wallMs }
  const state = commit ? 'prepare-commit' : 'prepare-abort'
  if (version === 1) {
    if (stored.state !== 'ongoing') return repeatOutcome(stored, request, ctx)
    return { kind: 'respond', next: { ...decided, state } }
  }
  if (isPrepared(stored)) return { kind: 'await-markers', next: stored }
  // Flink commits with version 1 when it resumes a transaction. The original commit, of version 2, may arrive after that, and must succeed
  // too (TX-12).
  const repeatsCommit = stored.state === 'complete-commit' && stored.version === 1
  if (commit && stored.state !== 'ongoing' && !repeatsCommit) throw noTransactionError(stored)
  const producer = nextProducer(stored, ctx)
  if (producer === null) return ALLOCATE_PRODUCER_ID
  const next: TransactionMetadata = {
    ...decided,
    state,
    producerEpoch: stored.producerEpoch + 1,
    nextProducerId: producer.producerId === stored.producerId ? null : producer.producerId,
    previous: asPrevious(request, 'end'),
  }
  return { kind: 'respond', next: stored.state === 'ongoing' ? next : complete(next, ctx.wallMs) }
}

/** Aborts an ongoing transaction under a higher epoch, so that the markers fence the batches still in flight. */
export function abortByCoordinator(stored: TransactionMetadata, wallMs: number): TransactionMetadata {
  return {
    ...stored,
    state: 'prepare-abort',
    producerEpoch: stored.producerEpoch + 1,
    version: 2,
    previous: asPrevious(stored, 'abort'),
    updatedAtMs: wallMs,
  }
}

/** The state after every partition has committed its marker. */
export function complete(prepared: TransactionMetadata, wallMs: number): TransactionMetadata {
  return {
    ...prepared,
    ...currentProducer(prepared),
    state: prepared.state === 'prepare-commit' ? 'complete-commit' : 'complete-abort',
    nextProducerId: null,
    partitions: [],
    elapsedMs: 0,
    updatedAtMs: wallMs,
  }
}

export function isExpired(stored: TransactionMetadata, wallMs: number, expirationMs: number): boolean {
  const keptMs = stored.automatic
    ? Math.min(expirationMs, AUTOMATIC_TRANSACTIONAL_ID_EXPIRATION_MS)
    : expirationMs
  return !isOpen(stored) && stored.updatedAtMs + keptMs <= wallMs
}

/**
 * Whether the transaction of the request's epoch has already been decided, so that the request gets the stored outcome. After an abort by
 * the coordinator, that holds only for version 2: a version 1 client cannot learn the new epoch, and is fenced.
 */
function hasEndedEpoch({ previous }: TransactionMetadata, request: EndRequest): boolean {
  if (!isSameProducer(previous, request)) return false
  return previous?.cause === 'end' || (previous?.cause === 'abort' && request.version === 2)
}

function repeatOutcome(
  stored: TransactionMetadata,
  { commit }: EndRequest,
  ctx: TransitionContext,
): Transition {
  if (stored.state === 'empty') throw noTransactionError(stored)
  const wasCommitted = stored.state === 'prepare-commit' || stored.state === 'complete-commit'
  if (commit !== wasCommitted) {
    const detail =
      stored.previous?.cause === 'abort'
        ? describeAbort(stored)
        : `The transaction of ${quotedId(stored)} was already ${commit ? 'aborted' : 'committed'}.`
    throw new VltavaError('INVALID_TXN_STATE', detail)
  }
  if (currentProducer(stored).producerEpoch <= ASSIGNED_EPOCH_MAX) return { kind: 'respond', next: stored }
  // The coordinator's abort used up the last epoch, so the producer needs a new id. The abort itself allocates none, so that a timeout
  // never waits for the controller.
  if (isPrepared(stored)) return { kind: 'await-markers', next: stored }
  const producer = nextProducer(stored, ctx)
  return producer === null ? ALLOCATE_PRODUCER_ID : { kind: 'respond', next: { ...stored, ...producer } }
}

/**
 * The same producer id with the next epoch, or else a new id with epoch 0. A new id is needed for a new transactional id, once the epochs
 * have reached ASSIGNED_EPOCH_MAX, and below `firstProducerId`. Returns null if it is needed and `ctx` has none yet.
 */
function nextProducer(stored: Stored, ctx: TransitionContext): ProducerIdAndEpoch | null {
  const { newProducerId, firstProducerId = 0 } = ctx
  if (
    stored !== undefined &&
    stored.producerEpoch < ASSIGNED_EPOCH_MAX &&
    stored.producerId >= firstProducerId
  )
    return { producerId: stored.producerId, producerEpoch: stored.producerEpoch + 1 }
  return newProducerId === null ? null : { producerId: newProducerId, producerEpoch: 0 }
}

function missingPartitions<P extends TopicPartition>(
  stored: TransactionMetadata,
  requested: readonly P[],
): P[] {
  const missing = new PartitionMap<number>()
  for (const [index, each] of requested.entries()) missing.set(each, index)
  for (const each of stored.partitions) missing.delete(each)
  return requested.filter(({ topicId, partition }, index) => missing.get(topicId, partition) === index)
}

function requireWithinLimits(partitions: readonly TransactionPartition[]): void {
  // So few partitions cannot exceed either limit, so their topics need not be counted.
  if (partitions.length <= TOPICS_PER_TRANSACTION_MAX) return
  const topics = new Set(partitions.map(({ topicId }) => topicId))
  if (partitions.length <= PARTITIONS_PER_TRANSACTION_MAX && topics.size <= TOPICS_PER_TRANSACTION_MAX) return
  throw new VltavaError(
    'POLICY_VIOLATION',
    `A transaction can write to at most ${PARTITIONS_PER_TRANSACTION_MAX} partitions of ${TOPICS_PER_TRANSACTION_MAX} topics. Split it.`,
  )
}

function requireCurrent(stored: Stored, request: TransactionalProducerIdentity): TransactionMetadata {
  if (stored === undefined)
    throw new VltavaError(
      'INVALID_PRODUCER_ID_MAPPING',
      `The transactional id ${quotedId(request)} does not exist, or expired after transactional.id.expiration.ms. Initialize the producer again.`,
    )
  if (isCurrent(stored, request)) return stored
  if ([stored.producerId, stored.nextProducerId, stored.previous?.producerId].includes(request.producerId))
    throw fencedError(stored, request)
  throw new VltavaError(
    'INVALID_PRODUCER_ID_MAPPING',
    `Producer id ${request.producerId} does not belong to the transactional id ${quotedId(request)}. Initialize the producer again.`,
  )
}

function isCurrent(stored: TransactionMetadata, producer: ProducerIdAndEpoch): boolean {
  return producer.producerEpoch <= ASSIGNED_EPOCH_MAX && isSameProducer(currentProducer(stored), producer)
}

function isSameProducer(a: ProducerIdAndEpoch | null, b: ProducerIdAndEpoch): boolean {
  return a?.producerId === b.producerId && a.producerEpoch === b.producerEpoch
}

function asPrevious(
  { producerId, producerEpoch }: ProducerIdAndEpoch,
  cause: PreviousProducer['cause'],
): PreviousProducer {
  return { producerId, producerEpoch, cause }
}

function fencedError(stored: TransactionMetadata, producer: ProducerIdAndEpoch): VltavaError {
  const detail =
    stored.previous?.cause === 'abort' && isSameProducer(stored.previous, producer)
      ? describeAbort(stored)
      : `The transactional id ${quotedId(stored)} has moved on from epoch ${producer.producerEpoch}: that transaction has ended, or another producer took the id. Give each running producer its own id.`
  return new VltavaError('PRODUCER_FENCED', detail)
}

function describeAbort(stored: TransactionMetadata): string {
  return `The transaction of ${quotedId(stored)} was aborted after its timeout of ${stored.timeoutMs} ms, or by an operator. Commit sooner, or raise the transaction timeout.`
}

function noTransactionError(stored: TransactionMetadata): VltavaError {
  return new VltavaError(
    'INVALID_TXN_STATE',
    `The transactional id ${quotedId(stored)} has no open transaction. A transaction begins with its first write.`,
  )
}

function quotedId({ transactionalId }: { readonly transactionalId: string }): string {
  return JSON.stringify(transactionalId)
}

/**
 * The elapsed time is stored at intervals of this fraction of the timeout, within the two bounds below. So a failover prolongs a
 * transaction by its own duration, plus at most one interval.
 */
const CHECKPOINT_FRACTION = 1 / 4
const CHECKPOINT_INTERVAL_MIN_MS = 1_000
const CHECKPOINT_INTERVAL_MAX_MS = 30_000

/**
 * Times the ongoing transactions of one partition of __transaction_state. It uses the monotonic clock, so that a jump of the wall clock
 * neither ends nor prolongs a transaction (TX-28). The elapsed time is stored periodically, and the next coordinator continues from it.
 */
export class TransactionTimeouts {
  readonly #ongoing = new Map<string, { readonly startMs: number; readonly dueMs: number }>()

  /** Call for each state that is loaded or about to be stored. Returns it with the current elapsed time. */
  track(metadata: TransactionMetadata, nowMs: number): TransactionMetadata {
    const { transactionalId, timeoutMs } = metadata
    if (metadata.state !== 'ongoing') {
      this.#ongoing.delete(transactionalId)
      return metadata
    }
    const startMs = this.#ongoing.get(transactionalId)?.startMs ?? nowMs - metadata.elapsedMs
    const intervalMs = Math.min(
      Math.max(timeoutMs * CHECKPOINT_FRACTION, CHECKPOINT_INTERVAL_MIN_MS),
      CHECKPOINT_INTERVAL_MAX_MS,
    )
    this.#ongoing.set(transactionalId, { startMs, dueMs: Math.min(startMs + timeoutMs, nowMs + intervalMs) })
    return { ...metadata, elapsedMs: Math.floor(nowMs - startMs) }
  }

  /** When the transaction times out, or its elapsed time should be stored. */
  dueMs(transactionalId: string): number {
    return this.#ongoing.get(transactionalId)?.dueMs ?? Number.POSITIVE_INFINITY
  }

  hasTimedOut({ transactionalId, timeoutMs }: TransactionMetadata, nowMs: number): boolean {
    const timing = this.#ongoing.get(transactionalId)
    return timing !== undefined && timing.startMs + timeoutMs <= nowMs
  }
}
