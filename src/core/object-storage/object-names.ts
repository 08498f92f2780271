// The keys of a partition's objects in the object store. An object is uploaded first, and then committed: the metadata moves the
// partition's remote log to a new version that includes it.
//
// A name says in which leader epoch the object was written, and for which version. So the garbage collector can prove from the name alone
// that an object will never be committed. The name's random part ensures that no key is written twice (OBJ-01).
import type { Random } from '../../base/random.ts'
import type {
  ClusterId,
  LeaderEpoch,
  Offset,
  PartitionIndex,
  TopicId,
  TopicPartition,
} from '../../model/ids.ts'
import { WRITER_ID_DIGITS } from '../../model/object-storage/remote-log.ts'

export interface WriterTag {
  readonly leaderEpoch: LeaderEpoch
  /** The version of the remote log that the commit will create. No other version may introduce the object. */
  readonly version: number | 'backup'
  /**
   * The random id of the leadership that writes the object. It replaces the first digits of the name's random part. A parsed name lacks it,
   * because a name does not show whether it has one.
   */
  readonly writerId?: number
}

interface ParsedObjectName extends WriterTag {
  readonly baseOffset: Offset
}

const NAME_PATTERN = /^(\d{20})-(\d{1,10})-(?:v(\d{1,16})|b)-[0-9a-f]{16}\.(?:log|index|manifest)$/
const PARTITION_PATTERN = /^([\w-]+)\/(0|[1-9]\d{0,9})\/$/

export function logsDirectory(clusterId: ClusterId): string {
  return `${clusterId}/logs/`
}

/** The empty object by which brokers recognise their cluster's store. */
export function storeMarkerKey(clusterId: ClusterId, storeId: string): string {
  return `${clusterId}/probes/store-${storeId}`
}

export function partitionDirectory(
  clusterId: ClusterId,
  topicId: TopicId,
  partition: PartitionIndex,
): string {
  return `${logsDirectory(clusterId)}${topicId}/${partition}/`
}

/** null if this is not the directory of a partition of that cluster. */
export function parsePartitionDirectory(clusterId: ClusterId, directory: string): TopicPartition | null {
  const prefix = logsDirectory(clusterId)
  const match = directory.startsWith(prefix) ? PARTITION_PATTERN.exec(directory.slice(prefix.length)) : null
  return match === null ? null : { topicId: match[1]!, partition: Number(match[2]) }
}

export function newObjectName(
  kind: 'log' | 'manifest',
  { baseOffset, leaderEpoch, version, writerId }: ParsedObjectName,
  random: Random,
): string {
  const writer = writerId?.toString(16).padStart(WRITER_ID_DIGITS, '0') ?? ''
  const digits = [random.u32(), random.u32()].map((word) => word.toString(16).padStart(8, '0')).join('')
  const unique = writer + digits.slice(writer.length)
  const purpose = version === 'backup' ? 'b' : `v${version}`
  return `${String(baseOffset).padStart(20, '0')}-${leaderEpoch}-${purpose}-${unique}.${kind}`
}

/** null for a name that Vltava does not write. */
export function parseObjectName(name: string): ParsedObjectName | null {
  const match = NAME_PATTERN.exec(name)
  if (match === null) return null
  const version = match[3] === undefined ? 'backup' : Number(match[3])
  return { baseOffset: Number(match[1]), leaderEpoch: Number(match[2]), version }
}

/** The writer id in a name. Releases up to 0.4.0 wrote names without one, for which the result is random. */
export function writerIdOf(name: string): number {
  const start = name.lastIndexOf('-') + 1
  return Number.parseInt(name.slice(start, start + WRITER_ID_DIGITS), 16)
}

export function indexNameOf(dataObjectName: string): string {
  return dataObjectName.replace(/\.log$/, '.index')
}
