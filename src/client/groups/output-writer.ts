// Writes what the handlers of an exactlyOnce worker have sent, their "output", into one transaction. If the producer or a broker refuses a
// record, this class finds the consumed record whose handler sent it, so that the worker can make a dead letter of that one.
import type { ErrorName } from '../../model/error-codes.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { OnSettled, ProducerRecord } from '../common/records.ts'
import type { OpenTransaction } from '../transactions/open-transaction.ts'
import type { QueuedOutput } from './output-queue.ts'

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

export class OutputWriter {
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
