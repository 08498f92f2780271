// The option `keys` of consumers, readers and `read()`: its checks, the partitions that it needs, and the length of its long polls.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { isUint8Array } from '../../base/type-checks.ts'
import { isWellFormed } from '../../base/unicode.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import { FILTER_KEYS_MAX, hasKeyIndex, LOOKUP_KEY_MAX_BYTES } from '../../model/keys.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { countsFromEnd, readsAllPartitions, type StartPositions } from '../cluster/start-position.ts'
import { customOption, type Option } from '../common/options.ts'

/** The default `maxWaitMs` with keys. Most such readers are idle, and each expired long poll costs the broker a request. */
export const FILTERED_MAX_WAIT_MS = 10_000

const FIRST_WAIT_MS = 50

export type FilterKeys = readonly (string | Uint8Array)[]

/** null is refused: a missing key must not turn into a read of all keys. */
export const KEYS_OPTION: Option<FilterKeys | undefined> = customOption<FilterKeys | undefined>({
  fallback: undefined,
  allowed: `a list of 1 to ${FILTER_KEYS_MAX} keys`,
  check: (value) =>
    Array.isArray(value) &&
    value.length > 0 &&
    value.length <= FILTER_KEYS_MAX &&
    !value.includes(null) &&
    !value.includes(undefined),
})

/**
 * Returns copies, because the caller may reuse its buffers.
 * @throws VltavaError INVALID_ARGUMENT
 */
export function encodeFilterKeys(
  { keys, from }: { readonly keys: FilterKeys | undefined; readonly from: StartPositions },
  cpu: ChecksumsAndCodecs,
): readonly Uint8Array[] | undefined {
  if (keys !== undefined && countsFromEnd(from))
    throw new VltavaError(
      'INVALID_ARGUMENT',
      '{ last } counts the records of all keys. To read by key, start at a time or an offset.',
    )
  return keys?.map((key) => {
    const bytes = typeof key === 'string' && isWellFormed(key) ? cpu.encodeUtf8(key) : key
    if (isUint8Array(bytes) && bytes.length <= LOOKUP_KEY_MAX_BYTES) return new Uint8Array(bytes)
    const detail = `Each key must be well-formed text or a Uint8Array of at most ${LOOKUP_KEY_MAX_BYTES} bytes.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  })
}

/**
 * The partitions to read; null leaves the choice to `from`. Only a key index guarantees that a key is in its murmur2 partition.
 * Any other topic may have gained partitions, or have producers with another partitioner, so all of it is searched.
 */
export function chosenPartitions(
  {
    from,
    partitions,
  }: { readonly from: StartPositions; readonly partitions: readonly PartitionIndex[] | null },
  keys: readonly Uint8Array[] | undefined,
  topic: TopicView,
): readonly PartitionIndex[] | null {
  if (keys === undefined || !hasKeyIndex(topic.configs) || !readsAllPartitions(from, partitions))
    return partitions
  return [...new Set(keys.map((key) => partitionForKey(key, topic.partitions.length)))]
}

/**
 * The long polls of a filtered reader grow with its age. A short-lived one then learns soon that it is at the end, and leaves no
 * request parked long after it has closed.
 */
export function filteredWaitMs(maxWaitMs: number, ageMs: number): number {
  return Math.min(maxWaitMs, FIRST_WAIT_MS + Math.floor(2 * ageMs))
}
