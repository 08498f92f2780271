// One transactional id: its producer epoch, its requests to the coordinator, and the Producer that writes its batches. The id is *explicit*
// if the application has named it, and *automatic* if the client has generated it. It serves one transaction at a time. Each transaction
// gets a new epoch, so a delayed request of one transaction cannot affect the next (TX-04).

import { endTransaction, initTransactions, SLOW_END_MS } from '../../formats/protocol/transactions.ts'
import { type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'
import { AUTOMATIC_TRANSACTIONAL_ID_EXPIRATION_MS } from '../../model/limits.ts'
import type { ProducerIdAndEpoch, TransactionalProducerIdentity } from '../../model/transactions.ts'
import { type Attempt, Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { Coordinator } from '../cluster/coordinator.ts'
import { closedError, stripPeriod } from '../common/options.ts'
import { Producer } from '../producer/producer.ts'
import type { ProducerIdAndEpoch as BatchEpoch, TransactionalEpochs } from '../producer/producer-context.ts'
import type { ResolvedProducerOptions } from '../producer/producer-options.ts'
import type { ResolvedTransactionOptions } from './transaction.ts'

/** After this long without a transaction, an automatic id is dropped and an explicit one is initialized again. */
const IDLE_MAX_MS = AUTOMATIC_TRANSACTIONAL_ID_EXPIRATION_MS / 3

/** How long an abort is retried. Failing that, the id's next initialization or the coordinator's timeout carries it out. */
const ABORT_TIMEOUT_MS = 5_000

/** The coordinator's responses to an epoch that is no longer current. */
const EPOCH_ERRORS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'PRODUCER_FENCED',
  'INVALID_PRODUCER_ID_MAPPING',
  'INVALID_TXN_STATE',
])

/** What the parts of one TransactionPool share. The pool of `client.transaction()` sets none of these fields. */
export interface TransactionContext extends ClientContext {
  /** Follows the prefix in automatic ids, to show an operator whose they are. */
  readonly label?: string
  /** Whether a record that exceeds its topic's size limit gets any compression that makes it fit. */
  readonly compressToFit?: boolean
  /** The default timeout of a pool whose transactions run no application code. It also grows when one of them times out. */
  readonly writeTimeoutMs?: number
}

export class TransactionalProducer implements TransactionalEpochs {
  readonly transactionalId: string
  readonly coordinator: Coordinator
  readonly #context: TransactionContext
  readonly #isAutomatic: boolean
  #producer: { readonly instance: Producer; readonly options: ResolvedProducerOptions } | null = null
  #groupCoordinator: { readonly groupId: string; readonly coordinator: Coordinator } | null = null
  /**
   * The producer id and epoch that the coordinator assigned last. An explicit id sends them when it initializes again, and is refused if
   * another producer has taken the id since.
   */
  #lastAssigned: ProducerIdAndEpoch | null = null
  /** The epoch to write with; null from the end of a transaction until the coordinator has assigned the next. */
  #writableEpoch: BatchEpoch | null = null
  #onAssigned: (() => void) | null = null
  #assignedAtMs: number
  #timeoutMs = 0
  #shortestCommitMs: number | null = null
  #mayBeBlocked = false
  #fencedError: VltavaError | null = null

  constructor(context: TransactionContext, transactionalId: string, isAutomatic: boolean) {
    this.transactionalId = transactionalId
    this.#context = context
    this.#isAutomatic = isAutomatic
    this.coordinator = new Coordinator(context, transactionalId, { create: true, type: 'transaction' })
    this.#assignedAtMs = context.environment.clock.monotonicMs()
  }

  /** Set for good once another producer has taken an explicit id. */
  get fencedError(): VltavaError | null {
    return this.#fencedError
  }

  get wasInitialized(): boolean {
    return this.#lastAssigned !== null
  }

  /** The producer id in the batches of the current transaction; null once that is ending. */
  get producerId(): number | null {
    return this.#writableEpoch?.producerId ?? null
  }

  get hasEpoch(): boolean {
    return this.#writableEpoch !== null
  }

  /** Whether its coordinator, or a partition of its last transaction, may be unavailable. The next transaction would wait for that. */
  get mayBeBlocked(): boolean {
    return this.#mayBeBlocked
  }

  /** How long the fastest commit took; null before the first. */
  get shortestCommitMs(): number | null {
    return this.#shortestCommitMs
  }

  get isStale(): boolean {
    return this.#context.environment.clock.monotonicMs() - this.#assignedAtMs >= IDLE_MAX_MS
  }

  get lastSendError(): VltavaError | null {
    return this.#producer?.instance.health().lastError ?? null
  }

  /** Whether a transaction with these options needs neither a request nor a new Producer to begin. */
  isSetUpFor({ timeoutMs, producer }: ResolvedTransactionOptions): boolean {
    return (
      this.#hasEpochFor(timeoutMs) && (this.#producer === null || isSame(this.#producer.options, producer))
    )
  }

  /** The Producer asks for the epoch of its batches. If there is none yet, `onAssigned` is called once the coordinator has assigned one. */
  currentEpoch(onAssigned: () => void): BatchEpoch | null {
    if (this.#writableEpoch === null) this.#onAssigned = onAssigned
    return this.#writableEpoch
  }

  /** Throws UNSUPPORTED_COMPRESSION_TYPE. */
  producerWith(options: ResolvedProducerOptions): Producer {
    if (this.#producer !== null && isSame(this.#producer.options, options)) return this.#producer.instance
    this.#discardProducer()
    const instance = new Producer({ ...this.#context, options, transactional: this })
    this.#producer = { instance, options }
    return instance
  }

  /** The coordinator of a group whose offsets a transaction commits. The latest one is cached, so that a loop looks it up only once. */
  coordinatorOfGroup(groupId: string): Coordinator {
    if (this.#groupCoordinator?.groupId !== groupId)
      this.#groupCoordinator = {
        groupId,
        coordinator: new Coordinator(this.#context, groupId, { create: true }),
      }
    return this.#groupCoordinator.coordinator
  }

  /** Obtains the epoch for a transaction. That needs no request if the previous transaction ended normally. */
  async begin(timeoutMs: number): Promise<TransactionalProducerIdentity> {
    if (!this.#hasEpochFor(timeoutMs)) {
      this.#timeoutMs = timeoutMs
      await this.#initialize(transactionStep(this.#context))
    }
    return { transactionalId: this.transactionalId, ...this.#lastAssigned! }
  }

  /** Throws TRANSACTION_OUTCOME_UNKNOWN, or any other error if the transaction certainly did not commit. */
  async commit(identity: TransactionalProducerIdentity): Promise<void> {
    const startedAtMs = this.#context.environment.clock.monotonicMs()
    let sentCount = 0
    try {
      await this.#requestEpoch(transactionStep(this.#context), ({ send }) => {
        sentCount++
        return send(endTransaction, { ...identity, commit: true })
      })
      this.#shortestCommitMs = Math.min(
        this.#shortestCommitMs ?? Number.POSITIVE_INFINITY,
        this.#assignedAtMs - startedAtMs,
      )
    } catch (thrown) {
      const error = toVltavaError(thrown)
      // Only INVALID_TXN_STATE speaks for earlier attempts too: the id may have been fenced or expired after one had succeeded.
      const isOnlyAttemptRefused = sentCount === 1 && EPOCH_ERRORS.has(error.code)
      if (sentCount === 0 || isOnlyAttemptRefused || error.code === 'INVALID_TXN_STATE') throw error
      throw outcomeUnknownError(this.transactionalId, error.message, error)
    }
  }

  /** Aborts the transaction, and obtains the next epoch. It only logs a failure, and never rejects. Call `failUnsentRecords` first. */
  async abort(identity: TransactionalProducerIdentity): Promise<void> {
    const { environment } = this.#context
    const call = new Call(this.#context, ABORT_TIMEOUT_MS)
    await this.#requestEpoch(call, ({ send }) => send(endTransaction, { ...identity, commit: false }))
      .catch((thrown: unknown) => {
        // The epoch is outdated: the transaction has timed out, or another producer has taken the id. Initializing tells the two apart,
        // because it succeeds only after a timeout.
        if (!EPOCH_ERRORS.has(toVltavaError(thrown).code)) throw thrown
        return this.#initialize(call)
      })
      .catch((thrown: unknown) => {
        const { code, message: detail } = toVltavaError(thrown)
        environment.log.debug('transaction-abort-failed', {
          transactionalId: this.transactionalId,
          code,
          detail,
        })
      })
  }

  /** Aborts a transaction that was left open, and waits for all markers. */
  async recover(): Promise<void> {
    const timeoutMs = Math.max(this.#timeoutMs, this.#context.settings.requestTimeoutMs)
    await this.#initialize(new Call(this.#context, timeoutMs))
  }

  /**
   * Fails the records that the Producer still has. No batch of an aborted transaction may stay queued, or it would be sent with the next
   * epoch.
   */
  failUnsentRecords(error: VltavaError): void {
    if (this.#producer !== null && !Producer.isEmpty(this.#producer.instance)) this.#discardProducer(error)
  }

  #discardProducer(error?: VltavaError): void {
    const producer = this.#producer
    this.#producer = null
    this.#onAssigned = null
    if (producer !== null) Producer.discard(producer.instance, error ?? closedError('producer'))
  }

  /** Frees everything but the epoch. The id stays usable. */
  suspend(): void {
    this.#discardProducer()
    this.#context.transactionCoordinators.delete(this.coordinator)
  }

  close(): void {
    this.suspend()
    this.coordinator.close()
    this.#groupCoordinator?.coordinator.close()
  }

  #hasEpochFor(timeoutMs: number): boolean {
    return this.hasEpoch && timeoutMs === this.#timeoutMs && !this.isStale
  }

  async #initialize(call: Call): Promise<void> {
    const { transactionalId } = this
    const automatic = this.#isAutomatic
    // No other producer has an automatic id, so there is nobody to yield to.
    const current = automatic ? null : this.#lastAssigned
    const body = { transactionalId, transactionTimeoutMs: this.#timeoutMs, current, automatic }
    try {
      await this.#requestEpoch(call, ({ send }) => send(initTransactions, body))
      // The coordinator initializes an id only after its last transaction's markers are written. So however long that took, the id is not
      // blocked any more.
      this.#mayBeBlocked = false
    } catch (thrown) {
      const error = toVltavaError(thrown)
      if (error.code === 'PRODUCER_FENCED' && !automatic)
        this.#fencedError = fencedError(transactionalId, error)
      if (error.code === 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED' && automatic)
        throw automaticIdDeniedError(error)
      throw this.#fencedError ?? error
    }
  }

  /** Sends a request that ends the current epoch, and adopts the one in its response. */
  async #requestEpoch(call: Call, request: (attempt: Attempt) => Promise<ProducerIdAndEpoch>): Promise<void> {
    const { transactionCoordinators, environment } = this.#context
    const startedAtMs = environment.clock.monotonicMs()
    this.#mayBeBlocked = true
    this.#writableEpoch = null
    transactionCoordinators.add(this.coordinator)
    const { producerId, producerEpoch } = await call.exchange(this.coordinator, request)
    this.#lastAssigned = { producerId, producerEpoch }
    // A partition never expires a producer whose transaction is open.
    this.#writableEpoch = {
      producerId,
      producerEpoch,
      isTransactional: true,
      validForMs: Number.POSITIVE_INFINITY,
    }
    this.#assignedAtMs = environment.clock.monotonicMs()
    this.#mayBeBlocked = this.#assignedAtMs - startedAtMs >= SLOW_END_MS
    this.#onAssigned?.()
    this.#onAssigned = null
  }
}

/** A request may first wait for the previous transaction, or for another coordinator. */
const REQUESTS_PER_STEP = 2

/** The call for one request of a transaction, or of a replay's lock, to a coordinator. */
export function transactionStep(context: ClientContext): Call {
  const { settings, commitTimes } = context
  return new Call(context, Math.max(settings.requestTimeoutMs, commitTimes.timeForMs(REQUESTS_PER_STEP)))
}

function isSame(a: ResolvedProducerOptions, b: ResolvedProducerOptions): boolean {
  return (Object.keys(a) as (keyof ResolvedProducerOptions)[]).every((name) => a[name] === b[name])
}

export function outcomeUnknownError(transactionalId: string, reason: string, cause: unknown): VltavaError {
  const detail =
    `The commit of transactional id "${transactionalId}" was not confirmed: ${stripPeriod(reason)}. ` +
    'The transaction takes effect entirely or not at all; find out which before you repeat it.'
  return new VltavaError('TRANSACTION_OUTCOME_UNKNOWN', detail, { cause })
}

function automaticIdDeniedError(cause: VltavaError): VltavaError {
  const detail = `${cause.message} The client generated this id, so grant write on its prefix, which the option transactionalIdPrefix sets.`
  return new VltavaError(cause.code, detail, { cause })
}

function fencedError(transactionalId: string, cause: VltavaError): VltavaError {
  const detail = `Another producer has taken the transactional id "${transactionalId}", so this client can no longer use it. Stop this instance, or give each instance its own id.`
  return new VltavaError('PRODUCER_FENCED', detail, { cause })
}
