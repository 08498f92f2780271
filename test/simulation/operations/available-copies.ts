// Finds the records that still exist after a disaster. It reads the files and the bucket, because the cluster's own view would prove nothing.
import { batchSizeOf, HEADER_BYTES } from '../../../src/record/batch-format.ts'
import { readBatchHeader } from '../../../src/record/batch-reader.ts'
import type { MemoryBucket } from '../../../src/remote/store/memory-bucket.ts'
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
          this.#addBatch({ topic, partition }, batch)
      }
    }
    return this
  }

  /** @param keys the data objects of the partition that the metadata names */
  addObjects(name: PartitionName, bucket: MemoryBucket, keys: readonly string[]): this {
    for (const key of keys) {
      let bytes = bucket.peek(key) ?? new Uint8Array(0)
      for (; bytes.length >= HEADER_BYTES; bytes = bytes.subarray(batchSizeOf(bytes, 0)))
        this.#addBatch(name, bytes)
    }
    return this
  }

  #addBatch(name: PartitionName, batch: Uint8Array): void {
    const { baseOffset, lastOffsetDelta, leaderEpoch } = readBatchHeader(batch, 0)
    for (let offset = baseOffset; offset <= baseOffset + lastOffsetDelta; offset++)
      this.#keys.add(recordKey({ ...name, offset, leaderEpoch }))
  }
}
