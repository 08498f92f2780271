// A leader accepts any first sequence from an unknown producer. If it rejects the first batch (say, just before it becomes
// leader), a second in-flight batch could be appended, and the first never could. Native producers flag such batches as
// `pipelined`; for Kafka producers the flag is derived from the connection's earlier batches.

import type { BatchSequence } from '../../formats/record/batch-format.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'

/** Per partition, the connection's earliest batch that is not known to be appended. */
export class PendingSequences {
  readonly #earliestUnappendedBatches = new Map<string, BatchSequence>()

  /** Records a batch before its append. Returns whether an earlier batch of its producer is not yet known to be appended. */
  track(partition: string, batch: BatchSequence): boolean {
    const pending = this.#earliestUnappendedBatches.get(partition)
    const isSameProducer =
      pending?.producerId === batch.producerId && pending.producerEpoch === batch.producerEpoch
    if (isSameProducer && pending.baseSequence < batch.baseSequence) return true
    this.#earliestUnappendedBatches.set(partition, batch)
    if (this.#earliestUnappendedBatches.size > PARTITIONS_PER_REQUEST_MAX)
      this.#earliestUnappendedBatches.delete(this.#earliestUnappendedBatches.keys().next().value!)
    return false
  }

  /** Stops tracking after a successful append; from then on the log validates the producer's sequences. */
  onAppendSucceeded(partition: string): void {
    this.#earliestUnappendedBatches.delete(partition)
  }
}
