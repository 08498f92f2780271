// Finds the latest record of each key in the files of one replica.
import { toBase64Url } from '../../../src/base/bytes.ts'
import { batchSizeOf, HEADER_BYTES, nextOffsetOf } from '../../../src/formats/record/batch-format.ts'
import { readRecords } from '../../../src/formats/record/batch-reader.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import type { TopicPartition } from '../../../src/model/ids.ts'
import { type BufferedTail, segmentBytes } from './replica-log.ts'

/** A replica, and the range of offsets to read; `to` is exclusive. */
type LogRange = TopicPartition & { readonly dataDir: string; readonly from: number; readonly to: number }

/** @returns the offset and the value of each key, as text. Records without a key are left out. */
export function latestRecords(
  fileSystem: MemoryFileSystem,
  log: LogRange,
  tail: BufferedTail,
): ReadonlyMap<string, string> {
  const latest = new Map<string, string>()
  const cpu = createNodeCpu()
  for (const batch of storedBatches(fileSystem, log, tail)) {
    for (const { key, value, offset } of readRecords(batch, { cpu })) {
      if (key === null || offset < log.from) continue
      latest.set(toBase64Url(key), `${offset} ${value === null ? 'deleted' : toBase64Url(value)}`)
    }
  }
  return latest
}

/** The batches that end within the range, in order. */
export function* storedBatches(
  fileSystem: MemoryFileSystem,
  log: LogRange,
  tail: BufferedTail,
): Iterable<Uint8Array> {
  const path = `${log.dataDir}/topics/${log.topicId}/${log.partition}`
  let endOffset = log.from
  for (const name of fileSystem.peekNames(path).filter((file) => file.endsWith('.log'))) {
    const bytesAt = segmentBytes(fileSystem, `${path}/${name}`, tail)!
    for (let position = 0, bytes = bytesAt(0); bytes.length >= HEADER_BYTES; bytes = bytesAt(position)) {
      const sizeBytes = batchSizeOf(bytes, 0)
      if (sizeBytes < HEADER_BYTES || sizeBytes > bytes.length) break
      const nextOffset = nextOffsetOf(bytes, 0)
      if (nextOffset > log.to) break
      if (nextOffset > endOffset) {
        endOffset = nextOffset
        yield bytes.subarray(0, sizeBytes)
      }
      position += sizeBytes
    }
  }
}
