import type { VltavaError } from '../../model/errors.ts'
import type { MetadataCache } from '../cluster/metadata-cache.ts'
import type { Accumulator } from './accumulator.ts'
import type { TopicQueue } from './topic-queue.ts'

/** The state of a producer, for health checks and for diagnosing why records are not acknowledged. */
export interface ProducerHealth {
  /** Records that were accepted but are not yet acknowledged or failed. */
  readonly bufferedRecords: number
  /** The age of the oldest buffered record; 0 if there is none. */
  readonly waitingForMs: number
  /** The latest error of the oldest record's batch or topic; null if nothing has failed. */
  readonly lastError: VltavaError | null
}

export function producerHealth(producer: {
  readonly accumulator: Accumulator
  readonly topicsAwaitingMetadata: readonly TopicQueue[]
  readonly metadata: MetadataCache
  readonly nowMs: number
}): ProducerHealth {
  const { accumulator, topicsAwaitingMetadata, metadata, nowMs } = producer
  let oldestMs = nowMs
  let lastError: VltavaError | null = null
  for (const { batches } of accumulator.nonEmptyQueues) {
    const { createdAtMs, history } = batches[0]!
    if (createdAtMs >= oldestMs) continue
    oldestMs = createdAtMs
    lastError = history.lastError
  }
  for (const { awaitsMetadataSinceMs } of topicsAwaitingMetadata) {
    if (awaitsMetadataSinceMs >= oldestMs) continue
    oldestMs = awaitsMetadataSinceMs
    lastError = metadata.lastFailure
  }
  return { bufferedRecords: accumulator.bufferedRecords, waitingForMs: nowMs - oldestMs, lastError }
}
