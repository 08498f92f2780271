// Before an election that compares logs, asks the live replicas and standbys of leaderless partitions to describe their logs: the offsets,
// the leader epochs and any damage. One such round of requests is a survey. It resembles GetReplicaLogInfo in KIP-966.
import type { TaskScope } from '../base/async/task-scope.ts'
import type { Clock } from '../base/clock.ts'
import {
  type BrokerImage,
  type ClusterImage,
  isBrokerActive,
  type TopicAndPartitionImage,
} from '../core/metadata/cluster-image.ts'
import type { BrokerLogReports, LogSurvey } from '../core/metadata/replica-logs.ts'
import type { RequestOf } from '../formats/protocol/api.ts'
import { describeLogEnds } from '../formats/protocol/unclean-elections.ts'
import { VltavaError } from '../model/errors.ts'
import { type LeaderEpoch, type NodeId, type PartitionKey, partitionKey } from '../model/ids.ts'
import { electionPages, type LogReport } from '../model/unclean-election.ts'
import type { BrokerSessions } from './broker-sessions.ts'

/** The pause before a broker is asked again for logs that it is still opening. */
const POLL_MS = 50

export interface LogSurveyOptions {
  readonly clock: Clock
  readonly tasks: TaskScope
  readonly sessions: Pick<BrokerSessions, 'connectionOf' | 'isAlive'>
  /** The committed metadata. */
  readonly image: () => ClusterImage
}

type Query = RequestOf<typeof describeLogEnds>['partitions'][number]

/** Resolves when all active replicas have reported, or else with what has arrived after the timeout. */
export async function surveyLogs(
  options: LogSurveyOptions,
  targets: readonly TopicAndPartitionImage[],
  timeoutMs: number,
): Promise<LogSurvey> {
  const deadlineMs = options.clock.monotonicMs() + timeoutMs
  const { brokers, standbys } = options.image()
  // No election waits for a standby that is out of contact.
  const standbyIds = (standbys?.nodeIds ?? []).filter((id) => {
    const standby = brokers.get(id)
    return standby !== undefined && options.sessions.connectionOf(standby.incarnationId) !== null
  })
  const queries = new Map<NodeId, Query[]>()
  for (const { topic, partition } of targets) {
    if (partition.leader !== null) continue
    const query = {
      topicId: topic.topicId,
      partition: partition.partition,
      leaderEpoch: partition.leaderEpoch,
    }
    for (const brokerId of [...partition.replicas, ...standbyIds]) {
      if (!isBrokerActive(brokers.get(brokerId))) continue
      if (!queries.has(brokerId)) queries.set(brokerId, [])
      queries.get(brokerId)!.push(query)
    }
  }
  const reports = await Promise.all(
    [...queries].map(
      async ([brokerId, wanted]) =>
        [brokerId, await queryBroker(options, brokers.get(brokerId)!, { wanted, deadlineMs })] as const,
    ),
  )
  return { reports: new Map(reports), isRunning: (incarnationId) => options.sessions.isAlive(incarnationId) }
}

/**
 * Asks one broker for its logs, and asks again for those that it is still opening, until the deadline. It uses the connection of the
 * broker's heartbeats, which belongs to this very process, and also works if another node relays it.
 */
async function queryBroker(
  { clock, tasks, sessions, image }: LogSurveyOptions,
  { brokerEpoch, incarnationId }: BrokerImage,
  { wanted, deadlineMs }: { readonly wanted: readonly Query[]; readonly deadlineMs: number },
): Promise<BrokerLogReports> {
  const { metadataOffset } = image()
  const logs = new Map<PartitionKey, { leaderEpoch: LeaderEpoch; log: LogReport | null }>()
  const keyOf = ({ topicId, partition }: Query): PartitionKey => partitionKey(topicId, partition)
  const leftMs = (): number => Math.ceil(deadlineMs - clock.monotonicMs())
  for (let pending = wanted; !tasks.isStopped; ) {
    try {
      for (const partitions of electionPages(pending, () => 1)) {
        const connection = sessions.connectionOf(incarnationId)
        const timeoutMs = leftMs()
        if (connection === null || timeoutMs <= 0) break
        const request = { metadataOffset, partitions }
        const { body } = await connection.request(describeLogEnds, request, { timeoutMs, limitMs: timeoutMs })
        for (const [i, query] of partitions.entries()) {
          const result = body.partitions[i]
          if (result?.isPending === false)
            logs.set(keyOf(query), { leaderEpoch: query.leaderEpoch, log: result.log })
        }
      }
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
    }
    pending = pending.filter((query) => !logs.has(keyOf(query)))
    if (pending.length === 0 || leftMs() <= POLL_MS) break
    await tasks.sleep(POLL_MS)
  }
  return { brokerEpoch, logs }
}
