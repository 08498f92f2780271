// Finds the records that still exist after a disaster. It reads the files and the bucket, because the cluster's own view would prove nothing.
import { batchSizeOf, HEADER_BYTES } from '../../../src/formats/record/batch-format.ts'
import { readBatchHeader } from '../../../src/formats/record/batch-reader.ts'
import type { RunningNodeView } from '../../../src/testing/simulation/simulated-cluster.ts'
import { storedBatches } from '../invariants/latest-records.ts'
import { type PartitionName, recordKey, type StoredRecord } from './ledger.ts'

export class AvailableCopies {
  readonly #keys = new Set<string>()

  has(record: StoredRecord): boolean {
    return this.#keys.has(recordKey(record))
  }

  /** Adds the records in the logs that these nodes have opened. */
  addLogs(nodes: readonly RunningNodeView[]): this {
    for (const { server, fileSystem, dataDir } of nodes) {
      for (const { topicId, partition, log } of server.broker?.registry.hostedPartitions ?? []) {
        const topic = server.broker!.image.topics.get(topicId)?.name
        if (topic === undefined) continue
        const range = { dataDir, topicId, partition, from: 0, to: log.logEndOffset }
        for (const batch of storedBatches(fileSystem, range, log.bufferedTail))
          this.addRecords(recordsIn({ topic, partition }, batch))
      }
    }
    return this
  }

  addRecords(records: Iterable<StoredRecord>): this {
    for (const record of records) this.#keys.add(recordKey(record))
    return this
  }
}

/** @param batches whole batches, as in a data object */
export function* recordsIn(name: PartitionName, batches: Uint8Array): Iterable<StoredRecord> {
  for (let rest = batches; rest.length >= HEADER_BYTES; rest = rest.subarray(batchSizeOf(rest, 0))) {
    const { baseOffset, lastOffsetDelta, leaderEpoch } = readBatchHeader(rest, 0)
    for (let delta = 0; delta <= lastOffsetDelta; delta++)
      yield { ...name, offset: baseOffset + delta, leaderEpoch }
  }
}
