// Follows a range through its manifests to its batches, straight in the bucket: without requests, caches or indexes.

import { decodeManifest, type ManifestReference, rootOf } from '../../../src/core/object-storage/manifest.ts'
import { indexNameOf } from '../../../src/core/object-storage/object-names.ts'
import { baseOffsetOf, nextOffsetOf } from '../../../src/formats/record/batch-format.ts'
import type { MemoryBucket } from '../../../src/io/object-storage/store/memory-store.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import type { RemoteRange } from '../../../src/model/object-storage/remote-log.ts'
import { demand } from '../invariants/violation.ts'
import { splitBatches } from './committed-log.ts'

const cpu = createNodeCpu()

export interface StoredRange {
  /** Of its manifests, data objects and indexes. */
  readonly keys: readonly string[]
  readonly batches: readonly Uint8Array[]
}

/** @throws InvariantViolation if an object is missing, or the batches do not cover the range exactly once */
export function storedRange(bucket: MemoryBucket, directory: string, range: RemoteRange): StoredRange {
  const keys: string[] = []
  const load = (name: string): Uint8Array => {
    const bytes = bucket.peek(directory + name)
    demand(bytes !== null, 'LOST-OBJECT', () => `${directory}${name} is committed, but does not exist`)
    keys.push(directory + name)
    return bytes!
  }
  const batchesBelow = (expected: ManifestReference): readonly Uint8Array[] => {
    const { name, level } = expected
    if (level !== 0)
      return decodeManifest({ name, location: directory + name }, load(name), {
        expected,
        cpu,
      }).entries.flatMap(batchesBelow)
    load(indexNameOf(name))
    return splitBatches(load(name))
  }
  const root = rootOf(range)
  const batches = root === null ? [] : batchesBelow(root)
  let offset = Math.min(range.startOffset, ...batches.slice(0, 1).map((batch) => baseOffsetOf(batch, 0)))
  for (const batch of batches) {
    demand(
      baseOffsetOf(batch, 0) === offset,
      'NO-GAP',
      () => `${directory}${range.manifest} goes from ${offset} to ${baseOffsetOf(batch, 0)}`,
    )
    offset = nextOffsetOf(batch, 0)
  }
  demand(
    offset === range.endOffset,
    'NO-GAP',
    () => `${directory}${range.manifest} ends at ${offset} instead of ${range.endOffset}`,
  )
  return { keys, batches }
}
