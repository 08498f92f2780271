// The findings for `vltava cluster health` that a broker gets only by asking the leaders of partitions: the problems of the queues that it
// coordinates, dead letters that nobody has replayed or skipped, and committed offsets beyond the end of a log.
//
// `lagMeter.measure` returns the lag behind each position, or null if it is unknown. With `relay`, it asks the leaders of the partitions
// that this broker does not lead. With `skipsAges`, the leaders read no records, so the lag includes transaction markers.
import { operand, shellQuote } from '../../base/display.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { GROUP_COORDINATOR_TOPIC } from '../../broker/cluster/coordinator-topic.ts'
import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import { fetchPositions } from '../../formats/protocol/groups.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import { LAG_METRIC_PARTITIONS_MAX } from '../../model/limits.ts'
import type { NodeFinding } from '../../model/problems.ts'
import { hasDeadLetterPrefix, topicProgressGroup } from '../../model/queues/dead-letter-format.ts'
import { queuesToMeasure, selectWithinPartitionLimit } from '../metrics/lag-survey.ts'
import { isPartlyMeasured, queueProblems } from './queue-problems.ts'

const PROGRESS_TIMEOUT_MS = 1_000
/** The most dead-letter topics that are checked. Each takes a request to a coordinator, on a connection that also carries replication. */
const DEAD_LETTER_TOPICS_MAX = 100

export async function measureQueueProblems(broker: BrokerNode): Promise<readonly NodeFinding[]> {
  const { chosen, isTruncated } = queuesToMeasure(broker)
  const queues = await broker.groups.shareGroups.measure(chosen)
  const findings = queues.flatMap((queue) => [...queueProblems(queue)])
  if (isTruncated) {
    findings.push({
      code: 'queues-unchecked',
      message: `Broker ${broker.nodeId} coordinates too many queues to check them all`,
      advice: 'Check single queues by name.',
      command: 'queue list',
    })
  }
  return queues.some(isPartlyMeasured) ? [...findings, UNMEASURED_QUEUES] : findings
}

export const UNMEASURED_QUEUES: NodeFinding = {
  code: 'queues-unchecked',
  message: 'Some queues were not checked, because a leader of their partitions did not respond in time',
  advice: 'Check again when all partitions have a leader, with a longer timeout if the brokers are busy.',
}

export async function measureDeadLetters(broker: BrokerNode): Promise<readonly NodeFinding[]> {
  const nonEmpty = await withRecordsAfter(broker, deadLetterTopics(broker), { skipsAges: true })
  const withProgress = await Promise.all(
    nonEmpty.slice(0, DEAD_LETTER_TOPICS_MAX).map(({ topic }) => fetchProgress(broker, topic)),
  )
  // Measuring the ages also subtracts the transaction markers, which are no letters.
  const pending = await withRecordsAfter(broker, withProgress.flat(), { skipsAges: false })
  return pending.map(({ topic: { name } }) => ({
    code: 'dead-letters-pending',
    message: `Topic ${name} has dead letters that are yet to be replayed or skipped`,
    advice: 'Fix the cause of the failures, and replay the letters.',
    command: `dlq list ${operand(shellQuote(name))}`,
    topics: [name],
  }))
}

/** A dead-letter topic, and the offsets up to which its letters have been replayed or skipped. */
interface Progress {
  readonly topic: TopicImage
  /** A partition without an entry starts at 0. */
  readonly offsets?: ReadonlyMap<PartitionIndex, Offset>
}

/**
 * The dead-letter topics that this broker checks. A topic with the usual name prefix is checked by the leader of its partition 0. A topic
 * with another name is checked by the coordinator of its queue, since no other broker knows that it holds dead letters.
 */
function deadLetterTopics(broker: BrokerNode): readonly Progress[] {
  const ofQueues = new Set(
    queuesToMeasure(broker).chosen.flatMap(({ topics }) =>
      topics.map(({ policy }) => policy.deadLetterTopic),
    ),
  )
  let partitionsLeft = LAG_METRIC_PARTITIONS_MAX
  return [...broker.image.topics.values()]
    .filter(({ name, partitions }) =>
      hasDeadLetterPrefix(name) ? partitions[0]?.leader === broker.nodeId : ofQueues.has(name),
    )
    .flatMap((topic) => {
      if (topic.partitions.length > partitionsLeft) return []
      partitionsLeft -= topic.partitions.length
      return [{ topic }]
    })
}

async function withRecordsAfter(
  { lagMeter }: BrokerNode,
  candidates: readonly Progress[],
  { skipsAges }: { readonly skipsAges: boolean },
): Promise<readonly Progress[]> {
  const positions = candidates.flatMap(({ topic: { topicId, partitions }, offsets }) =>
    partitions.map(({ partition }) => ({ topicId, partition, offset: offsets?.get(partition) ?? 0 })),
  )
  if (positions.length === 0) return []
  const lags = await lagMeter.measure({ relay: true, positions, skipsAges })
  const lagging = new Set(positions.filter((_, i) => (lags[i]?.lag ?? 0) > 0).map(({ topicId }) => topicId))
  return candidates.filter(({ topic }) => lagging.has(topic.topicId))
}

/** Returns nothing if the coordinator fails, which is a problem that other parts of the check report. */
async function fetchProgress(broker: BrokerNode, topic: TopicImage): Promise<readonly Progress[]> {
  const groupId = topicProgressGroup(topic.name)
  const topics = [{ topicId: topic.topicId, partitions: topic.partitions.map(({ partition }) => partition) }]
  try {
    const { body } = await broker.peers.toCoordinator(
      { topic: GROUP_COORDINATOR_TOPIC, key: groupId },
      fetchPositions,
      { groupId, topics, requireStable: false },
      { timeoutMs: PROGRESS_TIMEOUT_MS },
    )
    return [{ topic, offsets: new Map(body.positions.map(({ partition, offset }) => [partition, offset])) }]
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    return error.code === 'GROUP_ID_NOT_FOUND' ? [{ topic }] : []
  }
}

/**
 * Finds the groups whose committed offset is beyond the end of the partition, so that they would skip records. Returns at most one finding
 * for each group. If there are too many groups to measure, the client's own check of groups reports that.
 */
export async function measureOffsetProblems({
  groups,
  lagMeter,
}: BrokerNode): Promise<readonly NodeFinding[]> {
  const { chosen } = selectWithinPartitionLimit(groups.groupViews(), (view) => view.positions.length)
  const positions = chosen.flatMap((view) => view.positions.map((one) => ({ ...one, groupId: view.groupId })))
  if (positions.length === 0) return []
  const lags = await lagMeter.measure({ relay: true, positions, skipsAges: true })
  const findings = new Map<string, NodeFinding>()
  for (const [i, { groupId, topic, partition, offset }] of positions.entries()) {
    const lag = lags[i]
    if (!lag || offset <= lag.highWatermark || findings.has(groupId)) continue
    // `divergenceOffset` is set if the log has lost records before the committed offset, and newer ones have taken their place.
    const { highWatermark, divergenceOffset } = lag
    const cause =
      divergenceOffset === undefined
        ? 'It would skip the records up to that offset.'
        : `The log has lost records, and the new ones begin at offset ${divergenceOffset}.`
    findings.set(groupId, {
      code: 'offset-beyond-end',
      message: `Group ${JSON.stringify(groupId)} has committed offset ${offset} in ${topic}/${partition}, which ends at ${highWatermark}`,
      advice: `${cause} Stop its consumers, and reset it.`,
      // Without an epoch nobody knows which records the group has seen, and only the beginning skips none.
      command: `group reset --topic ${topic}/${partition} --to ${divergenceOffset ?? 'beginning'} ${operand(shellQuote(groupId))}`,
      groups: [groupId],
      topics: [topic],
      subject: { group: groupId, partition },
    })
  }
  return [...findings.values()]
}

export const UNMEASURED_OFFSETS: NodeFinding = {
  code: 'groups-unchecked',
  message:
    'Some committed offsets were not checked, because the leader of their partition did not respond in time',
  advice: 'Check again when all partitions have a leader, with a longer timeout if the brokers are busy.',
}
