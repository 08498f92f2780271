// Measures the lag of groups and queues for the histories behind the console's charts. A probe lists the offsets of one group that must be
// measured, and turns their lags into one reading of the group. That needs only the coordinator's state and the ends of the logs. So all
// groups together cost one measure-lag request to each leader, and no queue has to be loaded there.
//
// A retry topic carries replayed dead letters to one group. A reading's `retryEnds` has the sum of the high watermarks of each retry topic
// that the group has drained, and null for the others.
import type { GroupView, ShareGroupView } from '../../core/groups/group-views.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import type { measureLag } from '../../formats/protocol/groups/measure-lag.ts'
import {
  groupOffsets,
  isIncludedInLag,
  largestLag,
  sumOfLags,
  unsubscribedTopicMatcher,
} from '../../model/group-lag.ts'
import type { TopicId, TopicName } from '../../model/ids.ts'
import { retryTopicName } from '../../model/queues/dead-letter-format.ts'
import { unfinishedCount } from '../../model/queues/share-state.ts'
import type { Lag } from '../requests/lag-meter.ts'
import type { GroupExtent, GroupReading } from './group-series.ts'

type Position = RequestOf<typeof measureLag>['positions'][number] & { readonly topic: TopicName }
type Figures = Omit<GroupReading, 'retryEnds'>

export interface GroupProbe extends GroupExtent {
  /** The offsets whose lag must be measured; at most `partitionCount` of them. */
  readonly positions: readonly Position[]
  /** @param lags one for each of `positions` */
  readonly read: (lags: readonly (Lag | null)[]) => GroupReading
}

interface Probe extends Omit<GroupProbe, 'read'> {
  /** The topics in which a queue has unfinished records below the measured position, which the lag there does not show. */
  readonly busyTopics: readonly TopicName[]
  readonly sum: (lags: readonly (Lag | null)[]) => Figures
}

const UNKNOWN: Figures = { lag: null, lagMs: null, backoff: null, offsets: null }

export function probeGroup(
  view: GroupView | ShareGroupView,
  partitionsCount: (topicId: TopicId) => number,
): GroupProbe {
  const { topics, partitionCount, positions, busyTopics, sum } =
    'positions' in view ? probeConsumerGroup(view, partitionsCount) : probeQueue(view)
  const retryTopics = new Set(topics.map((topic) => retryTopicName(topic, view.groupId)))
  return {
    topics: topics.filter((topic) => !retryTopics.has(topic)),
    partitionCount,
    positions,
    read(measured) {
      // A position beyond the end of its log has an unknown lag.
      const lags = positions.map(({ offset }, i) =>
        offset <= (measured[i]?.highWatermark ?? -1) ? measured[i]! : null,
      )
      // The history watches these sums to tell whether a retry topic is in use: it is while it has a lag, or if its sum has changed.
      const retryEnds = new Map<TopicName, number | null>()
      for (const [i, { topic }] of positions.entries()) {
        if (!retryTopics.has(topic)) continue
        const [lag, end] = [lags[i], retryEnds.get(topic)]
        retryEnds.set(topic, lag?.lag === 0 && end !== null ? (end ?? 0) + lag.highWatermark : null)
      }
      for (const topic of busyTopics) if (retryTopics.has(topic)) retryEnds.set(topic, null)
      return { ...sum(lags), retryEnds }
    },
  }
}

/** Adds up the partitions as `groups.describe` does. */
function probeConsumerGroup(view: GroupView, partitionsCount: (topicId: TopicId) => number): Probe {
  const isUnsubscribed = unsubscribedTopicMatcher(view)
  const subscribed = groupOffsets(view, partitionsCount).filter(({ topic }) => !isUnsubscribed(topic))
  const positions = subscribed.filter((one) => isIncludedInLag(view.kind, one))
  return {
    topics: [...new Set(subscribed.map(({ topic }) => topic))],
    partitionCount: subscribed.length,
    positions,
    busyTopics: [],
    sum(lags) {
      if (positions.length === 0 && subscribed.length > 0) return UNKNOWN
      return {
        ...UNKNOWN,
        lag: sumOfLags(lags.map((one) => one?.lag ?? null)),
        // The oldest record may be in the partition whose age is unknown.
        lagMs: lags.some((one) => (one?.lagMs ?? null) === null)
          ? null
          : largestLag(lags.map((one) => one!.lagMs)),
      }
    },
  }
}

/**
 * A queue's lag is the unfinished records in its stored state, plus the undelivered ones after the end of that state. The records that
 * workers hold are stored as available, so they count as unfinished too.
 */
function probeQueue({ topics }: ShareGroupView): Probe {
  const positions: Position[] = []
  const busyTopics: TopicName[] = []
  const stored = { unfinished: 0, backoff: 0, finished: 0, startedCount: 0 }
  let partitionCount = 0
  let hasUnknownStart = false
  for (const { topic, topicId, partitions } of topics)
    for (const { partition, summary, storedInEpoch, start } of partitions) {
      partitionCount++
      if (summary === null) {
        // A partition that starts at the end has no jobs yet. Other starts become an offset only at the first fetch.
        if (start.type === 'beginning') positions.push({ topic, topicId, partition, offset: 0 })
        else if (start.type !== 'end') hasUnknownStart = true
        continue
      }
      positions.push({ topic, topicId, partition, offset: summary.endOffset, leaderEpoch: storedInEpoch })
      if (unfinishedCount(summary) > 0) busyTopics.push(topic)
      stored.startedCount++
      stored.unfinished += unfinishedCount(summary)
      stored.backoff += summary.backoffCount
      stored.finished += summary.endOffset - unfinishedCount(summary)
    }
  // The history derives rates from the growth of `added` and `finished` between two readings. Those sums also jump when a partition is
  // added or gets its start offset, and when a topic is replaced. `basis` changes in each of these cases, and readings with different bases
  // are not compared.
  const basis = [partitionCount, stored.startedCount, ...topics.map(({ topicId }) => topicId)].join(' ')
  return {
    topics: topics.map(({ topic }) => topic),
    partitionCount,
    positions,
    busyTopics,
    sum(lags) {
      const undelivered = sumOfLags(lags.map((one) => one?.lag ?? null))
      if (undelivered === null || hasUnknownStart) return UNKNOWN
      const added = lags.reduce((sum, one) => sum + one!.highWatermark, 0)
      const offsets = { basis, added, finished: stored.finished }
      return { lag: stored.unfinished + undelivered, lagMs: null, backoff: stored.backoff, offsets }
    },
  }
}
