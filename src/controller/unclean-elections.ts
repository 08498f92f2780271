// Runs the elections that need to know the replicas' logs, because the metadata alone cannot name a safe leader (ADR 67, ADR 92). An
// operator requests some of them, and a background task starts the others. Each election first asks the replicas to describe their logs,
// which is called a survey. It then decides in one synchronous command, which ignores the reports that have become outdated meanwhile.
//
// The background task (`#recover`) covers the leaderless partitions that allow unclean elections, and those whose ELR members must be
// compared first, for example because one may have an old copy of its disk. It can wait for a while for replicas that have not reported.

import { NEVER, type TaskLoop, type TaskScope } from '../base/async/task-scope.ts'
import type { Clock } from '../base/clock.ts'
import {
  type BrokerImage,
  type ClusterImage,
  findTopic,
  isBrokerActive,
  partitionOf,
  type TopicAndPartitionImage,
} from '../core/metadata/cluster-image.ts'
import {
  decideElectLeaders,
  decidePlannedElections,
  type ElectLeadersResult,
  planUncleanElection,
  selectPartitions,
} from '../core/metadata/decisions/decide-elections.ts'
import {
  awaitsComparison,
  type RecoveryWait,
  recoverablePartitions,
  recoverPartition,
  waitsFor,
} from '../core/metadata/decisions/decide-unclean-recovery.ts'
import type { Decision, DecisionContext } from '../core/metadata/decisions/decision.ts'
import { type BrokerLogReports, type LogSurvey, replicaLogs } from '../core/metadata/replica-logs.ts'
import { type RequestOf, type ResponseOf, wireErrorOrNone } from '../formats/protocol/api.ts'
import type {
  electLeaders,
  electUncleanLeaders,
  planUncleanElections,
} from '../formats/protocol/elections.ts'
import { describeLogEnds } from '../formats/protocol/peer/replica-checks.ts'
import { VltavaError } from '../model/errors.ts'
import {
  type LeaderEpoch,
  type NodeId,
  type PartitionKey,
  partitionKey,
  type TopicPartition,
} from '../model/ids.ts'
import { electionPages, type LogReport } from '../model/unclean-election.ts'
import type { BrokerSessions } from './broker-sessions.ts'
import { COMMAND_TIMEOUT_MS, type VoterContext } from './controller-context.ts'

/** A survey takes at most this long, and at most half of its request's timeout. */
const SURVEY_MAX_MS = 2_000
/** The bounds of the pause before waiting partitions are examined again. The pause is a tenth of the shortest wait so far. */
const RECHECK_MS = 500
const RECHECK_MAX_MS = 10_000

/** The pause before a broker is asked again for logs that it is still opening. */
const POLL_MS = 50

type RunCommand = <Response>(
  decide: (context: DecisionContext) => Decision<Response>,
  timeoutMs: number,
) => Promise<Response>

/** What is needed of the `Controller`. Importing that class would make a cycle. */
interface Owner {
  /** The committed metadata. */
  readonly image: ClusterImage
  /** Calls `decide` with the current metadata, and resolves to its response once its records are committed. */
  readonly run: RunCommand
  /**
   * Like `run`, but if the controller loses its leadership after proposing the records, the error tells clients that the outcome is
   * unknown, instead of inviting a retry.
   */
  readonly runNonIdempotent: RunCommand
}

export class UncleanElections {
  /** Its `tasks` end with the controller's term. */
  readonly #context: VoterContext
  readonly #controller: Owner
  readonly #sessions: BrokerSessions
  readonly #recovery: TaskLoop
  /** Since when each partition has had a replica to elect, by `waitKey`. A new controller starts to wait anew. */
  #recoverableSinceMs = new Map<string, number>()

  constructor(context: VoterContext, controller: Owner, sessions: BrokerSessions) {
    const { log, tasks } = context
    const onFailure = ({ code, message }: VltavaError): void =>
      log.warn('controller-command-failed', { what: 'unclean-recovery', code, reason: message })
    this.#context = context
    this.#controller = controller
    this.#sessions = sessions
    this.#recovery = tasks.whenWoken(
      { name: 'unclean-recovery', onError: { retry: VltavaError, backoff: RECHECK_MS, onFailure } },
      () => this.#recover(),
    )
  }

  /** Call on activation, and with each committed image. */
  onImage(): void {
    this.#recovery.wake()
  }

  /**
   * Tells an operator which replica each partition would elect, and what would be lost. It changes nothing, and returns one page of plans.
   */
  async plan(
    request: RequestOf<typeof planUncleanElections>,
  ): Promise<ResponseOf<typeof planUncleanElections>> {
    const [page = [], nextPage] = electionPages(
      selectPartitions(this.#controller.image, request),
      replicaCount,
    )
    const { survey, timeoutMs } = await this.#survey(page, request.timeoutMs)
    return await this.#controller.run(({ image }) => {
      const plans = targetsIn(image, page.map(idsOf)).map((target) => {
        const plan = planUncleanElection(image, { target, wanted: request.replica, survey })
        return { ...plan, error: wireErrorOrNone(plan.error) }
      })
      return { records: [], response: { plans, hasMore: nextPage !== undefined } }
    }, timeoutMs)
  }

  /** Carries out the plans that an operator has confirmed, after another survey of the logs. */
  async electAsPlanned({
    plans,
    timeoutMs,
  }: RequestOf<typeof electUncleanLeaders>): Promise<ElectLeadersResult> {
    const { survey, timeoutMs: leftMs } = await this.#survey(
      targetsIn(this.#controller.image, plans),
      timeoutMs,
    )
    return await this.#controller.runNonIdempotent(
      (context) => decidePlannedElections(context, plans, survey),
      leftMs,
    )
  }

  /** Handles an electLeaders request of any kind. Only an unclean election surveys the logs first. */
  async elect(request: RequestOf<typeof electLeaders>): Promise<ElectLeadersResult> {
    const topic = findTopic(this.#controller.image, request.topic)
    if (request.election !== 'unclean' || topic === undefined)
      return await this.#controller.runNonIdempotent(
        (context) => decideElectLeaders(context, request),
        request.timeoutMs,
      )
    const named = request.partitions && new Set(request.partitions)
    const targets = topic.partitions
      .filter(({ partition }) => named?.has(partition) ?? true)
      .map((partition) => ({ topic, partition }))
    const { survey, timeoutMs } = await this.#survey(targets, request.timeoutMs)
    return await this.#controller.runNonIdempotent(
      (context) => decideElectLeaders(context, request, survey),
      timeoutMs,
    )
  }

  /** Surveys the logs of the partitions, and also returns what is left of the timeout. */
  async #survey(
    targets: readonly TopicAndPartitionImage[],
    timeoutMs: number,
  ): Promise<{ readonly survey: LogSurvey; readonly timeoutMs: number }> {
    const { clock, tasks } = this.#context
    const startedAtMs = clock.monotonicMs()
    const options = { clock, tasks, sessions: this.#sessions, image: () => this.#controller.image }
    const survey = await surveyLogs(options, targets, Math.min(SURVEY_MAX_MS, timeoutMs / 2))
    return { survey, timeoutMs: Math.max(1, Math.floor(timeoutMs - (clock.monotonicMs() - startedAtMs))) }
  }

  /** Elects the leaders that the controller may choose without an operator. Resolves to the pause before the next run. */
  async #recover(): Promise<number> {
    const { clock, tasks } = this.#context
    const { image } = this.#controller
    const nowMs = clock.monotonicMs()
    const targets = [...recoverablePartitions(image)]
    const before = this.#recoverableSinceMs
    this.#recoverableSinceMs = new Map(targets.map(waitKey).map((key) => [key, before.get(key) ?? nowMs]))
    // A survey is pointless while a partition must wait anyway for a replica that is down or starting. To find those partitions, judge the
    // replicas by `unasked`, a survey without reports, in which each replica that could be asked has the state `silent`. A partition is due
    // if no other replica is still waited for. It is always due if an intact ELR member could lead, and only the comparison of the logs is
    // missing (`awaitsComparison`).
    const unasked: LogSurvey = { reports: new Map(), isRunning: (id) => this.#sessions.isAlive(id) }
    const due = targets.filter(
      (target) =>
        awaitsComparison(image, target.partition) ||
        replicaLogs(image, target, unasked).every(
          (replica) => replica.state === 'silent' || !waitsFor(replica, this.#waitOf(target)),
        ),
    )
    for (const page of electionPages(due, replicaCount)) {
      const { survey } = await this.#survey(page, Number.POSITIVE_INFINITY)
      if (tasks.isStopped) return NEVER
      const surveyed = new Set(page.map(waitKey))
      await this.#controller.run(
        (context) => ({
          records: [...recoverablePartitions(context.image)]
            .filter((target) => surveyed.has(waitKey(target)))
            .flatMap(
              (target) => recoverPartition(context, target, { survey, ...this.#waitOf(target) }) ?? [],
            ),
          response: null,
        }),
        COMMAND_TIMEOUT_MS,
      )
    }
    if (targets.length === 0) return NEVER
    const latestWaitStartMs = [...this.#recoverableSinceMs.values()].reduce((a, b) => Math.max(a, b))
    return Math.min(RECHECK_MAX_MS, Math.max(RECHECK_MS, Math.ceil((nowMs - latestWaitStartMs) / 10)))
  }

  /**
   * The input of `waitsFor`. A replica that is down is awaited for `downWaitMs`. One that is starting or silent is awaited for that time
   * too, but at least for RUNNING_REPLICA_WAIT_MS. `recoverPartition` returns null while the partition must wait.
   */
  #waitOf(target: TopicAndPartitionImage): RecoveryWait {
    const { clock, settings } = this.#context
    const waitedMs = clock.monotonicMs() - this.#recoverableSinceMs.get(waitKey(target))!
    return { waitedMs, downWaitMs: settings.uncleanElectionWaitMs }
  }
}

/** Skips the partitions that no longer exist. */
function targetsIn(image: ClusterImage, wanted: readonly TopicPartition[]): TopicAndPartitionImage[] {
  return wanted.flatMap((ids) => {
    const partition = partitionOf(image, ids)
    return partition === null ? [] : [{ topic: image.topics.get(ids.topicId)!, partition }]
  })
}

function idsOf({ topic, partition }: TopicAndPartitionImage): TopicPartition {
  return { topicId: topic.topicId, partition: partition.partition }
}

/** Names one period without a leader. It includes the leader epoch, so the wait begins anew if the partition loses a leader again. */
function waitKey({ topic, partition }: TopicAndPartitionImage): string {
  return `${topic.topicId}/${partition.partition}@${partition.leaderEpoch}`
}

function replicaCount({ partition }: TopicAndPartitionImage): number {
  return partition.replicas.length
}

interface LogSurveyOptions {
  readonly clock: Clock
  readonly tasks: TaskScope
  readonly sessions: Pick<BrokerSessions, 'connectionOf' | 'isAlive'>
  /** The committed metadata. */
  readonly image: () => ClusterImage
}

type Query = RequestOf<typeof describeLogEnds>['partitions'][number]

/**
 * Asks the live replicas and standbys of leaderless partitions to describe their logs: the offsets, the leader epochs and any damage. It
 * resembles GetReplicaLogInfo in KIP-966. A standby is a node that copies every partition without being one of its replicas.
 * Resolves when all active replicas have reported, or else with what has arrived after the timeout.
 */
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
