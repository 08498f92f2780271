// The `tx` that the callback of `client.transaction()` gets. It runs that callback, and then commits, or aborts if the callback has thrown
// or any write has failed, even one whose error the callback has caught.
//
// The owner is the `TransactionalProducer` that the transaction has borrowed. It has the transactional id, and sends the requests to the
// coordinator. The identity is the producer id and epoch that the transaction uses, which it gets at its first write.
import { deferred } from '../../base/async/promises.ts'
import type { Timer } from '../../base/clock.ts'
import { fromWireError, type RequestOf } from '../../formats/protocol/api.ts'
import { commitPositions } from '../../formats/protocol/groups.ts'
import { type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import type { TopicId } from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { TransactionalProducerIdentity } from '../../model/transactions.ts'
import { type Attempt, Call, fetchTopic } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { Coordinator } from '../cluster/coordinator.ts'
import { isNonNegativeInteger, refuseOptions, showValue } from '../common/options.ts'
import type { OnSettled, ProducerRecord, Receipt } from '../common/records.ts'
import type { Producer } from '../producer/producer.ts'
import { type Delayed, type TimerAddress, toCancellationRecord } from '../producer/timer-record.ts'
import { PendingWrites, sendIn, type TransactionWriter } from './pending-writes.ts'
import type { OffsetToCommit, ResolvedTransactionOptions, Transaction } from './transaction.ts'
import { outcomeUnknownError, type TransactionalProducer, transactionStep } from './transactional-producer.ts'

/** Lets other parts of the client take part in a transaction, such as a consumer that commits its offsets in it. */
export interface TransactionListener {
  onReceipt?(receipt: Receipt): void
  /** Called once all writes are acknowledged. Throwing aborts the transaction. */
  beforeCommit?(): void
  /** Called once, before the application learns the outcome. `isCommitted` is false for an unknown outcome too. */
  onEnd?(isCommitted: boolean): void
}

/** Offsets that a transaction commits for a consumer group. */
type GroupOffsets = Pick<RequestOf<typeof commitPositions>, 'groupId' | 'member' | 'positions'>

type ChooseOwner = (firstRecord: ProducerRecord) => TransactionalProducer

export class OpenTransaction implements Transaction, TransactionWriter {
  readonly writes: PendingWrites
  readonly #context: ClientContext
  #owner: TransactionalProducer
  /**
   * At the first record, this may replace `#owner` by one whose coordinator is the broker that leads the record's partition. It is null
   * once the application has read `transactionalId`, which must not change after that.
   */
  #chooseOwner: ChooseOwner | null
  readonly #options: ResolvedTransactionOptions
  readonly #listeners: TransactionListener[] = []
  /** Resolves when the callback has ended or a write has failed. */
  readonly #mayEnd = deferred<void>()
  readonly #interrupted = deferred<never>()
  /** null until the first write. */
  #identity: Promise<TransactionalProducerIdentity> | null = null
  #producer: Producer | null = null
  #lastOffsetCommit: Promise<void> | null = null
  /** Reused while the callback stays the same, because a batch stores its callbacks run-length encoded. */
  #lastCallback: { readonly given: OnSettled; readonly tracked: OnSettled } | null = null
  #timeout: Timer | null = null
  #isCommitting = false

  constructor(
    context: ClientContext,
    owner: TransactionalProducer,
    options: ResolvedTransactionOptions,
    chooseOwner: ChooseOwner,
  ) {
    this.#chooseOwner = chooseOwner
    this.writes = new PendingWrites(this.#mayEnd.resolve)
    this.#context = context
    this.#owner = owner
    this.#options = options
  }

  get transactionalId(): string {
    this.#chooseOwner = null
    return this.#owner.transactionalId
  }

  get producerId(): number | null {
    return this.#owner.producerId
  }

  send(record: ProducerRecord, options: Delayed): Promise<string>
  send(record: ProducerRecord): Promise<Receipt>
  send(record: ProducerRecord, options?: Delayed): Promise<unknown> {
    return sendIn(this, this.#context.environment, record, options)
  }

  cancelTimer(timer: TimerAddress, extra?: unknown): Promise<void> {
    return this.writes.track(async () => {
      refuseOptions(extra, 'tx.cancelTimer')
      await this.write(toCancellationRecord(timer, this.#context.environment))
    })
  }

  enqueue(record: ProducerRecord, onSettled: OnSettled, extra?: unknown): boolean {
    this.writes.checkOpen()
    try {
      if (extra !== undefined) refuseOptions(extra, 'tx.enqueue', 'Only send takes options.')
      const isAccepted = this.#beginSending(record).enqueue(record, this.#trackedCallback(onSettled))
      if (isAccepted) this.writes.begin()
      return isAccepted
    } catch (thrown) {
      this.writes.fail(thrown)
      throw thrown
    }
  }

  writable(extra?: unknown): Promise<void> {
    return this.writes.track(() => {
      refuseOptions(extra, 'tx.writable')
      return this.#producer?.writable() ?? Promise.resolve()
    })
  }

  commitOffsets(group: string, offsets: readonly OffsetToCommit[], extra?: unknown): Promise<void> {
    return this.writes.track(() => {
      refuseOptions(extra, 'tx.commitOffsets')
      return this.#commitInOrder(resolveGroupOffsets(this.#context, group, offsets))
    })
  }

  commitGroupOffsets(offsets: GroupOffsets, coordinator?: Coordinator): Promise<void> {
    return this.writes.track(() => this.#commitInOrder(offsets, coordinator))
  }

  /** Unlike `send` and `enqueue`, this and `writeAll` do not register with `writes`. Their callers do that (pending-writes.ts). */
  write(record: ProducerRecord): Promise<Receipt> {
    const sending = this.#beginSending(record).send(record)
    return this.#listeners.length === 0 ? sending : sending.then((receipt) => this.#reportReceipt(receipt))
  }

  writeAll(records: readonly ProducerRecord[]): Promise<Receipt[]> {
    return Promise.all(records.map((record) => this.write(record)))
  }

  addListener(listener: TransactionListener): void {
    this.#listeners.push(listener)
  }

  /**
   * @param onIdFree called when the transactional id can serve another transaction. After `interrupt`, `run` rejects at once, and this call
   * follows only when the commit or the abort has ended.
   */
  async run<T>(callback: (tx: OpenTransaction) => T | PromiseLike<T>, onIdFree: () => void): Promise<T> {
    let isCommitted = false
    try {
      const result = await Promise.race([this.#interrupted.promise, this.#runToEnd(callback, onIdFree)])
      isCommitted = true
      return result
    } finally {
      for (const listener of this.#listeners) listener.onEnd?.(isCommitted)
    }
  }

  /** Makes `run` reject without waiting for the callback or the cluster. The transaction aborts, unless its commit has begun. */
  interrupt(error: VltavaError): void {
    this.writes.fail(error)
    const reason = error.code === 'ABORTED' ? 'the signal aborted the wait' : error.message
    this.#interrupted.reject(
      this.#isCommitting
        ? outcomeUnknownError(this.transactionalId, reason, error.cause)
        : notCommittedError(error),
    )
  }

  /** Runs the callback and `#commitOrAbort` side by side. The latter waits for `#mayEnd`. This settles only when both have ended. */
  async #runToEnd<T>(
    callback: (tx: OpenTransaction) => T | PromiseLike<T>,
    onIdFree: () => void,
  ): Promise<T> {
    const ending = this.#commitOrAbort().finally(onIdFree)
    let result: T | undefined
    let ownError: { readonly thrown: unknown } | null = null
    try {
      result = await callback(this)
    } catch (thrown) {
      // Usually `run` rethrows what the callback threw. But after a failed write, the callback has probably just passed on that write's
      // error. Such an error, like an indefinite DELIVERY_TIMEOUT, does not describe the outcome of the transaction, so the abort's is
      // thrown.
      if (this.writes.failure === null || !(thrown instanceof VltavaError)) ownError = { thrown }
      this.writes.fail(
        new VltavaError('TRANSACTION_ABORTED', 'The transaction was aborted, because its callback threw.', {
          cause: thrown,
        }),
      )
    }
    this.writes.close()
    this.#mayEnd.resolve()
    const error = await ending
    if (ownError !== null) throw ownError.thrown
    if (error !== null) throw error
    return result as T
  }

  /** Resolves to null after a commit. After a failed write it aborts without waiting for the callback, to unblock consumers. */
  async #commitOrAbort(): Promise<VltavaError | null> {
    const { writes } = this
    await this.#mayEnd.promise
    try {
      if (!writes.isSettled) {
        this.#producer?.flush().catch(writes.fail)
        await writes.settled()
      }
      writes.throwIfFailed()
      const identity = await this.#identity
      writes.throwIfFailed()
      for (const listener of this.#listeners) listener.beforeCommit?.()
      this.#timeout?.cancel()
      // A transaction without a write has never begun, so there is nothing to commit.
      if (identity === null) return null
      this.#isCommitting = true
      await this.#owner.commit(identity)
      return null
    } catch (thrown) {
      const error = toVltavaError(thrown)
      return error.code === 'TRANSACTION_OUTCOME_UNKNOWN' ? error : await this.#abort(error)
    }
  }

  async #abort(cause: VltavaError): Promise<VltavaError> {
    const error = notCommittedError(cause)
    this.#isCommitting = false
    this.writes.fail(error)
    this.#timeout?.cancel()
    this.#owner.failUnsentRecords(error)
    await this.#identity?.then(
      (identity) => this.#owner.abort(identity),
      () => {},
    )
    return this.#owner.fencedError ?? error
  }

  #begin(): Promise<TransactionalProducerIdentity> {
    if (this.#identity !== null) return this.#identity
    const { timeoutMs } = this.#options
    this.#identity = this.#owner.begin(timeoutMs)
    this.#identity.then(() => {
      if (this.writes.failure !== null) return
      this.#timeout = this.#context.environment.clock.setTimer(timeoutMs, () =>
        this.interrupt(timedOutError(timeoutMs, this.#owner.lastSendError)),
      )
    }, this.writes.fail)
    return this.#identity
  }

  /**
   * Returns the Producer, and begins the transaction at the first record. Throws after a failure, because the id and its Producer may
   * already serve another transaction.
   */
  #beginSending(record: ProducerRecord): Producer {
    this.writes.throwIfFailed()
    if (this.#producer === null) {
      if (this.#identity === null) this.#owner = this.#chooseOwner?.(record) ?? this.#owner
      this.#producer = this.#owner.producerWith(this.#options.producer)
      this.#identity = this.#begin()
    }
    return this.#producer
  }

  #trackedCallback(given: OnSettled): OnSettled {
    // The Producer reports a callback that is not a function.
    if (typeof given !== 'function') return given
    if (this.#lastCallback?.given !== given)
      this.#lastCallback = { given, tracked: this.#onSettled.bind(this, given) }
    return this.#lastCallback.tracked
  }

  #onSettled(given: OnSettled, error: VltavaError | null, receipt: Receipt | null): void {
    if (error === null) {
      this.#reportReceipt(receipt!)
      this.writes.succeed()
    } else this.writes.fail(error)
    given(error, receipt)
  }

  #reportReceipt(receipt: Receipt): Receipt {
    // Listeners collect the receipts for later reads to wait for. Nobody reads the timer topic, so its receipts are left out.
    if (receipt.topic === TIMERS_TOPIC) return receipt
    for (const listener of this.#listeners) listener.onReceipt?.(receipt)
    return receipt
  }

  /** Adds a group's offsets to the transaction. These commits run one at a time, because the offset that the group stores last wins. */
  #commitInOrder(resolving: GroupOffsets | Promise<GroupOffsets>, known?: Coordinator): Promise<void> {
    this.#lastOffsetCommit = Promise.all([resolving, this.#lastOffsetCommit]).then(async ([offsets]) => {
      this.writes.throwIfFailed()
      if (offsets.positions.length === 0) return
      const coordinator = known ?? this.#owner.coordinatorOfGroup(offsets.groupId)
      const transaction = await this.#begin()
      await transactionStep(this.#context).exchange(coordinator, (attempt) => {
        if (this.writes.failure !== null) throw new VltavaError('TRANSACTION_ABORTED')
        return sendGroupOffsets(attempt, { ...offsets, transaction })
      })
    })
    return this.#lastOffsetCommit
  }
}

/** Checks the arguments of `tx.commitOffsets`, and looks up the topic ids. */
async function resolveGroupOffsets(
  context: ClientContext,
  group: string,
  given: readonly OffsetToCommit[],
): Promise<GroupOffsets> {
  if (typeof group !== 'string') {
    const detail = `commitOffsets: the first argument must be the name of a group, got ${showValue(group)}. For a group consumer, call consumer.commit({ tx }).`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  checkGroupId(group)
  if (!Array.isArray(given) || given.length > PARTITIONS_PER_REQUEST_MAX || !given.every(isOffsetToCommit)) {
    const detail = `commitOffsets: needs a list of up to ${PARTITIONS_PER_REQUEST_MAX} { topic, partition, offset }, got ${showValue(given)}.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const offsets = given.map(({ topic, partition, offset, leaderEpoch = -1 }: OffsetToCommit) => ({
    topic,
    partition,
    offset,
    leaderEpoch,
  }))
  const topicIds = new Map<string, TopicId>()
  for (const name of new Set(offsets.map(({ topic }) => topic)))
    topicIds.set(
      name,
      (context.metadata.view.topic(name) ?? (await fetchTopic(new Call(context), name)).topic).topicId,
    )
  const positions = offsets.map(({ topic, ...position }) => ({
    topicId: topicIds.get(topic)!,
    ...position,
    // The caller has chosen these offsets, so they may be lower than the committed ones. The coordinator would otherwise ignore those.
    rewind: true,
  }))
  return { groupId: group, member: null, positions }
}

function isOffsetToCommit(given: Partial<OffsetToCommit> | null | undefined): boolean {
  const { topic, partition, offset, leaderEpoch = -1 } = given ?? {}
  return (
    typeof topic === 'string' &&
    isNonNegativeInteger(partition) &&
    isNonNegativeInteger(offset) &&
    (leaderEpoch === -1 || isNonNegativeInteger(leaderEpoch))
  )
}

/** Makes one attempt. Throws unless every offset is now pending in the transaction. */
async function sendGroupOffsets(
  { send }: Attempt,
  offsets: GroupOffsets & { readonly transaction: TransactionalProducerIdentity },
): Promise<void> {
  const body = await send(commitPositions, { ...offsets, initial: false })
  if (body.positions.length !== offsets.positions.length) {
    const detail = `The response has ${body.positions.length} offsets, not ${offsets.positions.length}.`
    throw new VltavaError('PROTOCOL_VIOLATION', detail)
  }
  for (const { error } of body.positions) {
    if (error === null) continue
    const cause = fromWireError(error)
    // A deleted topic does not come back, and retries would keep the transaction open until its timeout.
    throw cause.code === 'UNKNOWN_TOPIC_ID'
      ? new VltavaError(cause.code, cause.message, { retriable: false })
      : cause
  }
}

/** Errors that no retry of the request overcomes, while a new transaction may succeed. */
const CURED_BY_NEW_EPOCH: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'DELIVERY_TIMEOUT',
  'INVALID_PRODUCER_EPOCH',
  'INVALID_PRODUCER_ID_MAPPING',
  'INVALID_TXN_STATE',
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
  'PRODUCER_FENCED',
  'TRANSACTION_ABORTABLE',
  'UNKNOWN_PRODUCER_ID',
])

/** For a transaction that certainly did not commit. A cause that the application must fix keeps its code. */
function notCommittedError(cause: VltavaError): VltavaError {
  if (cause.code === 'TRANSACTION_ABORTED' || cause.code === 'ABORTED') return cause
  const retriable = cause.retriable || CURED_BY_NEW_EPOCH.has(cause.code)
  const code = retriable && cause.code !== 'BOOTSTRAP_UNREACHABLE' ? 'TRANSACTION_ABORTED' : cause.code
  const detail = `The transaction was aborted, so none of its writes count. Cause: ${cause.message}`
  return new VltavaError(code, detail, { cause, retriable, definite: true })
}

function timedOutError(timeoutMs: number, cause: VltavaError | null): VltavaError {
  const remedy =
    cause === null ? 'Shorten it, or raise the timeout.' : `A send was being retried after: ${cause.message}`
  const detail = `The transaction was aborted, because it exceeded its timeout of ${timeoutMs} ms. ${remedy}`
  return new VltavaError('TRANSACTION_ABORTED', detail, { retriable: true, cause: cause ?? undefined })
}
