// Commits for an exactlyOnce worker. What its handler sends is the *output* of a record, and waits in a queue in memory. Each commit is one
// transaction with the queued output and the consumed offsets. It never waits for a handler. This committer takes the place of the
// OffsetCommitter, so that no plain commit can pass uncommitted output. What follows a failure (ADR 59):
//
// - Aborted: the output is still queued, and is written again.
// - Unknown outcome, or refused offsets: the worker drops its output, and reads on from the offsets that the group has.
// - Output that is refused for a fault of its own: its record's dead letter takes its place. A batch is first read again, and handled
//   record by record.
// - Any other refusal: smaller transactions commit what they can, and then the worker stops.
import type { Timer } from '../../base/clock.ts'
import { type EpochPosition, type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { nextRetryState, type RetryState } from '../cluster/retry.ts'
import type { ConsumerRecord, OnSettled, ProducerRecord } from '../common/records.ts'
import { codecsToFit } from '../producer/fitting-codec.ts'
import { AttemptOutput, type AttemptOutputOptions, OutputChecker } from '../transactions/attempt-output.ts'
import type { OpenTransaction } from '../transactions/open-transaction.ts'
import type { TransactionOptions, WorkerTransaction } from '../transactions/transaction.ts'
import { TransactionPool } from '../transactions/transaction-pool.ts'
import type { GroupContext } from './group-context.ts'
import type { Membership } from './membership.ts'
import { FINAL_COMMIT_TIMEOUT_MS, type Positions, type TransactionalOffsets } from './offset-committer.ts'
import type { OwnedPartition, PendingDelivery } from './owned-partition.ts'
import { copyRecord, recordMemoryBytes } from './record-memory.ts'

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
  readonly #membership: Membership
  readonly #transactionOptions: TransactionOptions
  readonly #offsets: TransactionalOffsets
  readonly #pool: TransactionPool
  /** Halved after an abort and raised after a commit, so that a slow link or a quota cannot make every transaction time out. */
  #transactionMaxBytes: number
  #preparing: Promise<void> | null = null
  #timer: Timer | null = null
  retryState: RetryState | null = null
  #isCommitDue = false
  #isRunning = false
  #isStopped = false

  constructor(context: GroupContext, membership: Membership, offsets: TransactionalOffsets) {
    this.outputs = new OutputQueue(context)
    this.#context = context
    this.#membership = membership
    this.#transactionOptions = context.options.exactlyOnce!
    this.#offsets = offsets
    this.#pool = new TransactionPool({
      ...context.client,
      label: membership.groupId,
      compressToFit: true,
      writeTimeoutMs: TRANSACTION_TIMEOUT_MS,
    })
    this.#transactionMaxBytes = context.options.maxBufferedBytes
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
    if (this.outputs.bytes >= options.maxBufferedBytes / 2) this.autoCommitNow()
    this.#timer ??= clock.setTimer(options.autoCommitIntervalMs, () => {
      this.#timer = null
      this.autoCommitNow()
    })
  }

  autoCommitNow(): void {
    this.#isCommitDue = true
    if (this.#isRunning || this.#isStopped) return
    this.#isRunning = true
    this.#runCommitLoop().catch(this.#context.fail)
  }

  /** Commits when partitions are revoked or the worker stops. Never rejects: what is not committed is processed again. */
  async commitFinal(partitions: readonly OwnedPartition[]): Promise<void> {
    const { options, log, changeNotifier } = this.#context
    const isDone = (): boolean => this.#isStopped || !partitions.some((owned) => owned.hasUncommittedProgress)
    this.autoCommitNow()
    if (await changeNotifier.until(isDone, FINAL_COMMIT_TIMEOUT_MS)) return
    const detail =
      this.retryState?.error.message ?? `The transaction did not end within ${FINAL_COMMIT_TIMEOUT_MS} ms.`
    log.warn('last-commit-failed', { group: options.group, detail })
  }

  close(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    return this.#pool.close(0)
  }

  async #runCommitLoop(): Promise<void> {
    await this.prepare()
    while (this.#isCommitDue && !this.#isStopped) {
      this.#isCommitDue = false
      const writer = new OutputWriter()
      try {
        await this.#commitOnce(writer)
        this.retryState = null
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
    const isRefusedAgain = isRefusal(error) && this.retryState !== null && isRefusal(this.retryState.error)
    this.retryState = nextRetryState(this.retryState, error, clock.monotonicMs())
    this.#isCommitDue = true
    log.warn('transaction-failed', { group: options.group, code, detail })
    // Each failure makes the next transaction smaller (`#commitOnce`). A refusal that no dead letter cures stops the worker once a
    // transaction has one output at most.
    if (RELOAD_ERRORS.has(code)) this.#offsets.reloadPartitions()
    else if (refused.size > 0 && (isRefusedAgain || code === 'INVALID_TIMESTAMP'))
      return this.#deadLetter(refused)
    else if (isRefusedAgain && outputCount <= 1) return this.#stop(error)
    await this.#membership.coordinator.backOff(this.retryState.failures)
  }

  /**
   * Replaces refused output by dead letters. If some of it came from a batch of several records, `isolate` arranges for those to be handled
   * one by one instead, and the partitions are read again.
   */
  async #deadLetter(refused: OutputWriter['refused']): Promise<void> {
    const isolators = [...refused.keys()].flatMap(({ fallback }) => fallback?.isolate ?? [])
    for (const isolate of isolators) isolate()
    try {
      if (isolators.length > 0) this.#offsets.reloadPartitions()
      else for (const [output, error] of refused) await this.outputs.replaceByDeadLetter(output, error)
      this.retryState = null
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
    this.#offsets.reloadPartitions()
  }
}

/** One attempt of a handler may send this many bytes however small `maxBuffered` is, so that any record fits. */
const ATTEMPT_LIMIT_MIN_BYTES = 2 * BATCH_ABSOLUTE_MAX_BYTES

/** What it takes to make a dead letter of a record whose output is refused at the commit. */
export interface OutputFallback {
  readonly input: ConsumerRecord
  readonly topicId: TopicId
  readonly attempt: number
  /** Reports the failure, and passes the dead letter to `write`. Resolves to false if the record is erased, and gets none. */
  readonly deadLetter: (failed: OutputFallback, error: VltavaError, write: LetterWriter) => Promise<boolean>
  /**
   * Set if the output belongs to a batch of several records. After this call they are handled one by one, which shows the record at fault.
   */
  readonly isolate?: () => void
}

export type LetterWriter = (letter: ProducerRecord) => Promise<unknown>

/** The output of the record at this position. */
interface QueuedOutput extends EpochPosition {
  readonly owned: OwnedPartition
  readonly records: readonly ProducerRecord[]
  readonly bytes: number
  /** null if the worker has no dead-letter topic, or if this output is itself a dead letter. */
  readonly fallback: OutputFallback | null
}

/**
 * The output that awaits its commit. A record's output joins the queue in the same step in which the partition's processed position passes
 * the record. So the queue holds exactly the output between the committed and the processed positions, in the order of each partition.
 */
export class OutputQueue {
  readonly #limitBytes: number
  readonly #attemptOptions: AttemptOutputOptions
  #outputs: QueuedOutput[] = []
  bytes = 0

  constructor({ client, options }: GroupContext) {
    this.#limitBytes = options.maxBufferedBytes
    this.#attemptOptions = {
      context: client,
      checker: new OutputChecker(client),
      codecs: [options.exactlyOnce?.producer?.compression ?? 'none'],
      maxBytes: Math.max(options.maxBufferedBytes, ATTEMPT_LIMIT_MIN_BYTES),
    }
  }

  /** No handler may start while this is true. */
  get isFull(): boolean {
    return this.bytes >= this.#limitBytes
  }

  /** Runs one attempt of a handler. If it succeeds, its sends become the record's output. */
  collect(
    delivery: PendingDelivery,
    attempt: (tx: WorkerTransaction) => unknown,
    fallback: OutputFallback | null,
  ): Promise<void> {
    return this.#collect(delivery, attempt, this.#attemptOptions, fallback)
  }

  collectDeadLetter(delivery: PendingDelivery, letter: ProducerRecord): Promise<void> {
    return this.#collect(delivery, (tx) => tx.send(letter), this.#letterOptions, null)
  }

  /**
   * Replaces an output of the last `peek`, which the commit has refused, by a dead letter of its record, so that no handler has to run
   * again. It does nothing if the worker has given up (released) the partition.
   */
  async replaceByDeadLetter(output: QueuedOutput, error: VltavaError): Promise<void> {
    const { owned, fallback } = output
    if (owned.phase === 'released' || fallback === null) return
    const replace = (collected: Pick<QueuedOutput, 'records' | 'bytes'>): void => {
      this.#outputs[this.#outputs.indexOf(output)] = { ...output, ...collected, fallback: null }
      this.bytes += collected.bytes - output.bytes
    }
    const hasLetter = await fallback.deadLetter(fallback, error, async (letter) =>
      replace(await new AttemptOutput(this.#letterOptions).collect((tx) => tx.send(letter))),
    )
    if (!hasLetter) replace({ records: [], bytes: 0 })
  }

  /**
   * Selects the oldest outputs for a transaction: at least one, and no more once `maxBytes` are reached.
   * @param positions the processed positions, which this moves back to each partition's first output that is left out
   */
  peek(
    maxBytes: number,
    positions: Positions,
  ): { readonly outputs: readonly QueuedOutput[]; readonly bytes: number } {
    this.#keep(this.#outputs.filter(({ owned }) => owned.phase !== 'released'))
    let count = 0
    let bytes = 0
    while (count < this.#outputs.length && bytes < maxBytes) bytes += this.#outputs[count++]!.bytes
    const outputs = this.#outputs.slice(0, count)
    // After a log truncation, a position can be back at the committed offset. Commit it anyway: only that makes the coordinator check that
    // this member still owns the partition whose output it writes.
    for (const { owned } of outputs)
      if (!positions.has(owned)) positions.set(owned, owned.processedPosition ?? nextPosition(outputs, owned))
    // Go backwards, so that each partition ends up at the earliest of its outputs that are left out.
    for (const { owned, offset, leaderEpoch } of this.#outputs.slice(count).reverse())
      positions.set(owned, { offset, leaderEpoch })
    this.#attemptOptions.checker.forgetTopics()
    return { outputs, bytes }
  }

  /** Removes the outputs of the last `peek`, once they are committed. */
  remove(count: number): void {
    this.#keep(this.#outputs.slice(count))
  }

  /** A record that was stored compressed may need compression again as a dead letter. */
  get #letterOptions(): AttemptOutputOptions {
    const { codecs, context } = this.#attemptOptions
    return { ...this.#attemptOptions, codecs: codecsToFit(codecs[0]!, context.environment.cpu) }
  }

  #keep(outputs: QueuedOutput[]): void {
    this.#outputs = outputs
    this.bytes = outputs.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  async #collect(
    { owned, pending }: PendingDelivery,
    attempt: (tx: WorkerTransaction) => unknown,
    options: AttemptOutputOptions,
    given: OutputFallback | null,
  ): Promise<void> {
    const { records, bytes: outputBytes } = await new AttemptOutput(options).collect(attempt)
    // Without a copy, the input would keep its whole fetch response in memory.
    const fallback =
      given === null || records.length === 0 ? null : { ...given, input: copyRecord(given.input) }
    const bytes = outputBytes + (fallback === null ? 0 : recordMemoryBytes(fallback.input))
    const { offset, leaderEpoch } = pending
    const enqueue = (): void => {
      this.#outputs.push({ owned, offset, leaderEpoch, records, bytes, fallback })
      this.bytes += bytes
    }
    owned.setOutput(pending, records.length === 0 ? null : { bytes, enqueue })
  }
}

/**
 * The position after a partition's last output. It stands in for the processed position, which is null while an offset reset looks up where
 * the partition continues.
 */
function nextPosition(outputs: readonly QueuedOutput[], partition: OwnedPartition): EpochPosition {
  const { offset, leaderEpoch } = outputs.findLast(({ owned }) => owned === partition)!
  return { offset: offset + 1, leaderEpoch }
}

/**
 * The errors for which the sent record itself is at fault. A missing ACL or a full broker is not among them, because that would make a dead
 * letter of every record.
 */
const RECORD_ERRORS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'INVALID_ARGUMENT',
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
  'MESSAGE_TOO_LARGE',
  'RECORD_TOO_LARGE',
  'UNKNOWN_TOPIC_OR_PARTITION',
])

/** A transaction tracks the outcomes of its records itself. */
const ignoreOutcome = (): void => {}

/**
 * Writes outputs into one transaction. If the producer or a broker refuses a record, it finds the consumed record whose handler sent it, so
 * that the worker can make a dead letter of that one.
 */
class OutputWriter {
  /** The outputs that failed the transaction, and that a dead letter can replace. */
  readonly refused = new Map<QueuedOutput, VltavaError>()
  outputCount = 0

  async write(tx: OpenTransaction, outputs: readonly QueuedOutput[]): Promise<void> {
    this.outputCount = outputs.length
    for (const output of outputs) {
      for (const record of output.records) {
        const onSettled =
          output.fallback === null
            ? ignoreOutcome
            : (error: VltavaError | null): void => {
                // Blame this record only if its own error has failed the transaction. The producer splits a refused batch until only the
                // records at fault fail, and the errors of the other records are merely a result of the abort.
                if (error === null || error !== tx.writes.failure || !RECORD_ERRORS.has(error.code)) return
                // Without a timestamp from the handler, the worker's clock is at fault.
                if (error.code !== 'INVALID_TIMESTAMP' || record.timestampMs !== undefined)
                  this.refused.set(output, error)
              }
        while (!enqueue(tx, record, onSettled)) await tx.writable()
      }
    }
  }
}

/** Also passes an immediate refusal of this record to `onSettled`. */
function enqueue(tx: OpenTransaction, record: ProducerRecord, onSettled: OnSettled): boolean {
  tx.writes.checkOpen()
  try {
    return tx.enqueue(record, onSettled)
  } catch (thrown) {
    onSettled(tx.writes.failure, null)
    throw thrown
  }
}
