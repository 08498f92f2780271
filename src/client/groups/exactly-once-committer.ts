// Commits for an exactlyOnce worker. What its handler sends is the *output* of a record, and waits in a queue in memory. Each commit is one
// transaction with the queued output and the consumed offsets. It never waits for a handler. This class takes the place of the
// OffsetCommitter, so that no plain commit can pass uncommitted output. What follows a failure (ADR 59):
//
// - Aborted: the output is still queued, and is written again.
// - Unknown outcome, or refused offsets: the worker drops its output, and reads on from the offsets that the group has.
// - Output that is refused for a fault of its own: its record's dead letter takes its place. A batch is first read again, and handled
//   record by record.
// - Any other refusal: smaller transactions commit what they can, and then the worker stops.
import type { Timer } from '../../base/clock.ts'
import type { ErrorName } from '../../model/error-codes.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { TransactionOptions } from '../transactions/transaction.ts'
import { TransactionPool } from '../transactions/transaction-pool.ts'
import { type GroupContext, nextRetryState, type RetryState } from './group-context.ts'
import { FINAL_COMMIT_TIMEOUT_MS } from './offset-committer.ts'
import { OutputQueue } from './output-queue.ts'
import { OutputWriter } from './output-writer.ts'
import type { OwnedPartition } from './owned-partition.ts'
import { TransactionalOffsets, type TransactionalOffsetsOptions } from './transactional-offsets.ts'

/** After these errors, only the group's committed offsets tell where to continue. */
const RELOAD_ERRORS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'TRANSACTION_OUTCOME_UNKNOWN',
  'STALE_MEMBER_EPOCH',
  'UNKNOWN_MEMBER_ID',
  'FENCED_MEMBER_EPOCH',
  'FENCED_INSTANCE_ID',
  'OFFSET_OUT_OF_RANGE',
  'UNKNOWN_TOPIC_ID',
])

/** The default of `exactlyOnce.timeout`. */
const TRANSACTION_TIMEOUT_MS = 10_000
/**
 * By how much a transaction's size limit grows after a commit. A failure halves the limit, so the factor must be below 2. Otherwise a size
 * that has just timed out would be tried again after one commit.
 */
const TRANSACTION_GROWTH_FACTOR = 1.25

/** A refusal is an error that neither a retry nor reading the records again can cure. */
const isRefusal = ({ retriable, code }: VltavaError): boolean => !retriable && !RELOAD_ERRORS.has(code)

export class ExactlyOnceCommitter {
  readonly outputs: OutputQueue
  readonly #context: GroupContext
  readonly #options: TransactionalOffsetsOptions
  readonly #transactionOptions: TransactionOptions
  readonly #offsets: TransactionalOffsets
  readonly #pool: TransactionPool
  /** Halved after an abort and raised after a commit, so that a slow link or a quota cannot make every transaction time out. */
  #transactionMaxBytes: number
  #preparing: Promise<void> | null = null
  #timer: Timer | null = null
  #retryState: RetryState | null = null
  #isCommitDue = false
  #isRunning = false
  #isStopped = false

  constructor(context: GroupContext, options: TransactionalOffsetsOptions) {
    this.outputs = new OutputQueue(context)
    this.#context = context
    this.#options = options
    this.#transactionOptions = context.options.exactlyOnce!
    this.#offsets = new TransactionalOffsets(context, options)
    this.#pool = new TransactionPool(context.client, {
      label: options.membership.groupId,
      compressToFit: true,
      writeTimeoutMs: TRANSACTION_TIMEOUT_MS,
    })
    this.#transactionMaxBytes = context.options.maxBufferedBytes
  }

  get retryState(): RetryState | null {
    return this.#retryState
  }

  /** Fails the consumer if it cannot have transactions, as on an old cluster or without the ACL. Never rejects. */
  prepare(): Promise<void> {
    this.#preparing ??= this.#pool.prepare(this.#transactionOptions).catch((thrown: unknown) => {
      const error = toVltavaError(thrown)
      if (!error.retriable) this.#stop(error)
    })
    return this.#preparing
  }

  scheduleAutoCommit(): void {
    const { options, clock } = this.#context
    if (this.#isStopped) return
    // Commit once the output fills half of the buffer, so that the handlers can fill the other half meanwhile.
    if (this.outputs.bytes >= options.maxBufferedBytes / 2) this.#requestCommit()
    this.#timer ??= clock.setTimer(options.autoCommitIntervalMs, () => {
      this.#timer = null
      this.#requestCommit()
    })
  }

  autoCommitNow(): void {
    this.#requestCommit()
  }

  /** Commits when partitions are revoked or the worker stops. Never rejects: what is not committed is processed again. */
  async commitFinal(partitions: readonly OwnedPartition[]): Promise<void> {
    const { options, log, changeNotifier } = this.#context
    const isDone = (): boolean => this.#isStopped || !partitions.some((owned) => owned.hasUncommittedProgress)
    this.#requestCommit()
    if (await changeNotifier.until(isDone, FINAL_COMMIT_TIMEOUT_MS)) return
    const detail =
      this.#retryState?.error.message ?? `The transaction did not end within ${FINAL_COMMIT_TIMEOUT_MS} ms.`
    log.warn('last-commit-failed', { group: options.group, detail })
  }

  close(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    return this.#pool.close(0)
  }

  #requestCommit(): void {
    this.#isCommitDue = true
    if (this.#isRunning || this.#isStopped) return
    this.#isRunning = true
    this.#runCommitLoop().catch(this.#context.fail)
  }

  async #runCommitLoop(): Promise<void> {
    await this.prepare()
    while (this.#isCommitDue && !this.#isStopped) {
      this.#isCommitDue = false
      const writer = new OutputWriter()
      try {
        await this.#commitOnce(writer)
        this.#retryState = null
      } catch (thrown) {
        if (!this.#isStopped) await this.#handleFailure(toVltavaError(thrown), writer)
      }
      this.#context.changeNotifier.notify()
    }
    this.#isRunning = false
  }

  async #commitOnce(writer: OutputWriter): Promise<void> {
    const { maxBufferedBytes } = this.#context.options
    const maxBytes = this.#transactionMaxBytes
    const committedCount = await this.#pool.run(async (tx) => {
      // Take the positions, the output and the member epoch without an `await` in between, so that they match each other.
      const positions = this.#offsets.uncommittedPositions()
      const { outputs, bytes } = this.outputs.peek(maxBytes, positions)
      if (bytes < this.outputs.bytes) this.#isCommitDue = true
      // Lower the limit in advance, in case this transaction fails; a commit raises it again below. The new limit is half of these bytes,
      // or their size without the last output if that is less. So the next try has fewer outputs, even if the last one makes up most of
      // this one. For a single output that size is 0, and is ignored.
      if (bytes > 0) this.#transactionMaxBytes = Math.min(bytes / 2, bytes - outputs.at(-1)!.bytes || bytes)
      // With 'keep', an abort does not make the worker read the records again, because their output is still queued.
      await Promise.all([this.#offsets.add(tx, positions, 'keep'), writer.write(tx, outputs)])
      return outputs.length
    }, this.#transactionOptions)
    this.outputs.remove(committedCount)
    this.#transactionMaxBytes = Math.min(TRANSACTION_GROWTH_FACTOR * maxBytes, maxBufferedBytes)
  }

  async #handleFailure(error: VltavaError, { refused, outputCount }: OutputWriter): Promise<void> {
    const { options, clock, log } = this.#context
    const { code, message: detail } = error
    // Act on a refusal only when it repeats: the first may come from stale metadata, which the producer has refreshed by the next try. A
    // refused timestamp counts at once, because only the leader checks timestamps.
    const isRefusedAgain = isRefusal(error) && this.#retryState !== null && isRefusal(this.#retryState.error)
    this.#retryState = nextRetryState(this.#retryState, error, clock.monotonicMs())
    this.#isCommitDue = true
    log.warn('transaction-failed', { group: options.group, code, detail })
    if (RELOAD_ERRORS.has(code)) this.#options.reloadPartitions()
    else if (refused.size > 0 && (isRefusedAgain || code === 'INVALID_TIMESTAMP'))
      return this.#deadLetter(refused)
    else if (isRefusedAgain && outputCount <= 1) return this.#stop(error)
    await this.#options.membership.coordinator.backOff(this.#retryState.failures)
  }

  /**
   * Replaces refused output by dead letters. If some of it came from a batch of several records, `isolate` arranges for those to be handled
   * one by one instead, and the partitions are read again.
   */
  async #deadLetter(refused: OutputWriter['refused']): Promise<void> {
    const isolators = [...refused.keys()].flatMap(({ fallback }) => fallback?.isolate ?? [])
    for (const isolate of isolators) isolate()
    try {
      if (isolators.length > 0) this.#options.reloadPartitions()
      else for (const [output, error] of refused) await this.outputs.replaceByDeadLetter(output, error)
      this.#retryState = null
    } catch (thrown) {
      this.#stop(toVltavaError(thrown))
    }
  }

  #stop(cause: VltavaError): void {
    if (this.#isStopped) return
    this.#isStopped = true
    const call = this.#context.options.batchLimits === null ? 'consume' : 'consumeBatches'
    const detail = `${call}: the exactlyOnce worker cannot commit, and stops at its committed offsets. ${cause.message}`
    this.#context.fail(new VltavaError(cause.code, detail, { cause }))
    // Nothing that the handlers still finish can be committed.
    this.#options.reloadPartitions()
  }
}
