// The output of an exactlyOnce worker that awaits its commit. A record's output joins the queue in the same step in which the
// partition's processed position passes the record. So the queue holds exactly the output between the committed and the processed
// positions, in the order of each partition.
import type { EpochPosition } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { ProducerRecord } from '../common/records.ts'
import { codecsToFit } from '../producer/fitting-codec.ts'
import { UnknownFieldWarner } from '../producer/unknown-field-warner.ts'
import { AttemptOutput, type AttemptOutputOptions } from '../transactions/attempt-output.ts'
import { OutputChecker } from '../transactions/output-checker.ts'
import type { WorkerTransaction } from '../transactions/transaction.ts'
import type { GroupContext } from './group-context.ts'
import type { OwnedPartition, RecordDelivery } from './owned-partition.ts'
import type { Positions } from './transactional-offsets.ts'

/** An attempt may send this much however small `maxBuffered` is, so that any record fits. */
const ATTEMPT_LIMIT_MIN_BYTES = 2 * BATCH_ABSOLUTE_MAX_BYTES

/** The output of the record at this position. */
export interface QueuedOutput extends EpochPosition {
  readonly owned: OwnedPartition
  readonly records: readonly ProducerRecord[]
  readonly bytes: number
}

export class OutputQueue {
  readonly #limitBytes: number
  readonly #attemptOptions: AttemptOutputOptions
  #outputs: QueuedOutput[] = []
  #bytes = 0

  constructor({ client, options, log }: GroupContext) {
    this.#limitBytes = options.maxBufferedBytes
    this.#attemptOptions = {
      context: client,
      checker: new OutputChecker(client),
      unknownFieldWarner: new UnknownFieldWarner(log),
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
  collect(delivery: RecordDelivery, attempt: (tx: WorkerTransaction) => unknown): Promise<void> {
    return this.#collect(delivery, attempt, this.#attemptOptions)
  }

  /** A record that was stored compressed may need compression again as a dead letter. */
  collectDeadLetter(delivery: RecordDelivery, letter: ProducerRecord): Promise<void> {
    const { codecs, context } = this.#attemptOptions
    const options = { ...this.#attemptOptions, codecs: codecsToFit(codecs[0]!, context.environment.cpu) }
    return this.#collect(delivery, (tx) => tx.send(letter), options)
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
    // After a log truncation, a position can be back at the committed one. Its commit is what fences the output.
    for (const { owned } of outputs)
      if (!positions.has(owned)) positions.set(owned, owned.processedPosition ?? nextPosition(outputs, owned))
    for (const { owned, offset, leaderEpoch } of this.#outputs.slice(count).reverse())
      positions.set(owned, { offset, leaderEpoch })
    this.#attemptOptions.checker.forgetTopics()
    return { outputs, bytes }
  }

  /** Removes the outputs of the last `peek`, once they are committed. */
  remove(count: number): void {
    this.#keep(this.#outputs.slice(count))
  }

  #keep(outputs: QueuedOutput[]): void {
    this.#outputs = outputs
    this.#bytes = outputs.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  async #collect(
    { owned, pending }: RecordDelivery,
    attempt: (tx: WorkerTransaction) => unknown,
    options: AttemptOutputOptions,
  ): Promise<void> {
    const { records, bytes } = await new AttemptOutput(options).collect(attempt)
    const { offset, leaderEpoch } = pending
    const enqueue = (): void => {
      this.#outputs.push({ owned, offset, leaderEpoch, records, bytes })
      this.#bytes += bytes
    }
    owned.setOutput(pending, records.length === 0 ? null : { bytes, enqueue })
  }
}

/** The position after a partition's last output, for the time in which an offset reset looks up its new position. */
function nextPosition(outputs: readonly QueuedOutput[], partition: OwnedPartition): EpochPosition {
  const { offset, leaderEpoch } = outputs.findLast(({ owned }) => owned === partition)!
  return { offset: offset + 1, leaderEpoch }
}
