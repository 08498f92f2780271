// A leader lets an unknown producer begin at any sequence. If it refuses the first batch, as a broker does that is about to lead,
// the second one in flight would overtake it, and the first could never be stored. Native producers mark such batches as
// `pipelined`. For Kafka's producers the listener derives the mark from the earlier batches of the connection.
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { BatchSequence } from '../../record/batch-sequence.ts'

/** For each partition the earliest batch of one connection that is not known to be stored. */
export class PendingSequences {
  readonly #earliest = new Map<string, BatchSequence>()

  /** Notes a batch. @returns whether an earlier one of its producer is open. */
  track(partition: string, batch: BatchSequence): boolean {
    const pending = this.#earliest.get(partition)
    const isSameProducer =
      pending?.producerId === batch.producerId && pending.producerEpoch === batch.producerEpoch
    if (isSameProducer && pending.baseSequence < batch.baseSequence) return true
    this.#earliest.set(partition, batch)
    if (this.#earliest.size > PARTITIONS_PER_REQUEST_MAX)
      this.#earliest.delete(this.#earliest.keys().next().value!)
    return false
  }

  /** The log knows the producer now, and checks the sequences itself. */
  confirm(partition: string): void {
    this.#earliest.delete(partition)
  }
}
