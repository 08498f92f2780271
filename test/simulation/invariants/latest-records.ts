// Finds the latest record of each key in the files of one replica.
import { toBase64Url } from '../../../src/base/bytes.ts'
import type { TopicPartition } from '../../../src/model/ids.ts'
import { createNodeCpu } from '../../../src/platform/node/node-cpu.ts'
import { batchSizeOf, HEADER_BYTES, nextOffsetOf } from '../../../src/record/batch-format.ts'
import { readRecords } from '../../../src/record/batch-reader.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { type BufferedTail, segmentBytes } from './replica-log.ts'

/**
 * @param log the replica, and the range of offsets to read; `to` is exclusive
 * @returns the offset and the value of each key, as text. Records without a key are left out.
 */
export function latestRecords(
  fileSystem: MemoryFileSystem,
  log: TopicPartition & { readonly dataDir: string; readonly from: number; readonly to: number },
  tail: BufferedTail,
): ReadonlyMap<string, string> {
  const latest = new Map<string, string>()
  const path = `${log.dataDir}/topics/${log.topicId}/${log.partition}`
  const cpu = createNodeCpu()
  let endOffset = 0
  for (const name of fileSystem.peekNames(path).filter((file) => file.endsWith('.log'))) {
    const bytesAt = segmentBytes(fileSystem, `${path}/${name}`, tail)!
    for (let position = 0, bytes = bytesAt(0); bytes.length >= HEADER_BYTES; bytes = bytesAt(position)) {
      const sizeBytes = batchSizeOf(bytes, 0)
      if (sizeBytes < HEADER_BYTES || sizeBytes > bytes.length) break
      const nextOffset = nextOffsetOf(bytes, 0)
      if (nextOffset > log.to) break
      if (nextOffset > endOffset) {
        endOffset = nextOffset
        for (const record of readRecords(bytes.subarray(0, sizeBytes), { cpu })) {
          const { key, value } = record
          if (key === null || record.offset < log.from) continue
          latest.set(toBase64Url(key), `${record.offset} ${value === null ? 'deleted' : toBase64Url(value)}`)
        }
      }
      position += sizeBytes
    }
  }
  return latest
}
