// Describes the forecast of a full disk as a finding. No I/O.
import { byteSize, duration, plural } from '../../base/number-text.ts'
import { shellQuote } from '../../base/printable.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { NodeFinding } from '../../model/problems.ts'
import type { DiskForecast } from '../metrics/disk-forecast.ts'

const TOPICS_SHOWN_MAX = 5

/** @param visibleNameOf null for a topic that ACLs hide. Such a topic is only counted, so that its user still learns the time left. */
export function* forecastProblems(
  nodeId: NodeId,
  forecast: DiskForecast | null,
  visibleNameOf: (topicId: TopicId) => string | null,
): Iterable<NodeFinding> {
  if (forecast === null) return
  const { leftMs, bytesPerDay, observedMs } = forecast
  const visible = forecast.topics.flatMap((topicId) => visibleNameOf(topicId) ?? [])
  const topics = visible.slice(0, TOPICS_SHOWN_MAX)
  const hiddenCount = forecast.topics.length - visible.length
  const names = [
    ...topics,
    ...(visible.length > topics.length ? [`${visible.length - topics.length} more`] : []),
    ...(hiddenCount > 0 ? [`${plural(hiddenCount, 'topic')} hidden by ACLs`] : []),
  ]
  yield {
    code: 'disk-fills-soon',
    message: `Broker ${nodeId} will have a full disk in about ${duration(Math.round(leftMs))}. For ${duration(Math.round(observedMs))}, these topics without a retention limit have grown by ${byteSize(Math.round(bytesPerDay))} a day: ${names.join(', ')}`,
    advice:
      'Enlarge the disk, or add a broker and move replicas to it. A topic that may lose its older records for good can get a retention.ms or retention.bytes instead. A full disk refuses new records, and loses none.',
    command: topics[0] === undefined ? undefined : `config describe --topic ${shellQuote(topics[0])}`,
    topics,
  }
}
