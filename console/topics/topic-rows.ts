// Joins topic health, log sizes and group lags into the rows of the topic list. No I/O.
import type { TopicHealth } from '../../src/client/admin/cluster-summary-admin.ts'

export interface TopicRow extends TopicHealth {
  /** null unless every partition was measured, because a partial sum would look like lost records. */
  readonly offsets: number | null
  readonly bytes: number | null
  readonly remoteBytes: number | null
  /** The group or queue with the largest lag. An unknown lag counts as the largest. */
  readonly slowest: { readonly group: string; readonly lag: number | null; readonly isQueue?: true } | null
}

interface Size {
  readonly partitions: number
  readonly offsets: number
  readonly bytes: number
  readonly remoteBytes?: number | undefined
}

interface GroupTopicLags {
  readonly group: string
  readonly topics: readonly { readonly topic: string; readonly lag: number | null }[]
}

export function topicRows(
  topics: readonly TopicHealth[],
  logs: readonly (Size & { readonly topic: string })[],
  groups: readonly GroupTopicLags[],
  queues: readonly { readonly groupId: string; readonly topic: string; readonly lag: number | null }[] = [],
): readonly TopicRow[] {
  const sizes = new Map<string, Size>()
  for (const log of logs) {
    const { partitions = 0, offsets = 0, bytes = 0, remoteBytes = 0 } = sizes.get(log.topic) ?? {}
    sizes.set(log.topic, {
      partitions: partitions + log.partitions,
      offsets: offsets + log.offsets,
      bytes: bytes + log.bytes,
      remoteBytes: remoteBytes + (log.remoteBytes ?? 0),
    })
  }
  const slowest = new Map<string, TopicRow['slowest']>()
  const consider = (topic: string, reader: NonNullable<TopicRow['slowest']>): void => {
    const other = slowest.get(topic)
    if (!other || (reader.lag ?? Infinity) > (other.lag ?? Infinity)) slowest.set(topic, reader)
  }
  for (const { group, topics: read } of groups)
    for (const { topic, lag } of read) consider(topic, { group, lag })
  for (const { groupId, topic, lag } of queues) consider(topic, { group: groupId, lag, isQueue: true })
  return topics.map((topic) => {
    const size = sizes.get(topic.name)
    const {
      offsets = null,
      bytes = null,
      remoteBytes = null,
    } = size?.partitions === topic.partitions ? size : {}
    return { ...topic, offsets, bytes, remoteBytes, slowest: slowest.get(topic.name) ?? null }
  })
}
