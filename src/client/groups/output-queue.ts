// The output of an exactlyOnce worker that awaits its commit. A record's "output" is what its handler has sent: the worker keeps that in
// memory, and later writes it in one transaction with the consumed offsets.
// A record's output joins the queue in the same step in which the partition's processed position passes the record. So the queue holds
// exactly the output between the committed and the processed positions, in the order of each partition.
import type { EpochPosition, VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { ConsumerRecord, ProducerRecord } from '../common/records.ts'
import { codecsToFit } from '../producer/fitting-codec.ts'
import { AttemptOutput, type AttemptOutputOptions, OutputChecker } from '../transactions/attempt-output.ts'
import type { WorkerTransaction } from '../transactions/transaction.ts'
import type { GroupContext } from './group-context.ts'
import type { OwnedPartition, PendingDelivery } from './owned-partition.ts'
import { copyRecord, recordMemoryBytes } from './record-memory.ts'
import type { Positions } from './transactional-offsets.ts'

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
export interface QueuedOutput extends EpochPosition {
  readonly owned: OwnedPartition
  readonly records: readonly ProducerRecord[]
  readonly bytes: number
  /** null if the worker has no dead-letter topic, or if this output is itself a dead letter. */
  readonly fallback: OutputFallback | null
}

export class OutputQueue {
  readonly #limitBytes: number
  readonly #attemptOptions: AttemptOutputOptions
  #outputs: QueuedOutput[] = []
  #bytes = 0

  constructor({ client, options }: GroupContext) {
    this.#limitBytes = options.maxBufferedBytes
    this.#attemptOptions = {
      context: client,
      checker: new OutputChecker(client),
      codecs: [options.exactlyOnce?.producer?.compression ?? 'none'],
      maxBytes: Math.max(options.maxBufferedBytes, ATTEMPT_LIMIT_MIN_BYTES),
    }
  }

  get bytes(): number {
    return this.#bytes
  }

  /** No handler may start while this is true. */
  get isFull(): boolean {
    return this.#bytes >= this.#limitBytes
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
      this.#bytes += collected.bytes - output.bytes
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
    this.#bytes = outputs.reduce((sum, { bytes }) => sum + bytes, 0)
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
      this.#bytes += bytes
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
