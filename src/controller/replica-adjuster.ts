// Brings topics to the replication factor that they should have (ADR 66): after an operator has changed it, or when the cluster has grown
// enough to give internal topics more replicas. The active controller works in steps. Each step starts a few reassignments, which
// `decideAdjustReplicas` chooses. This file schedules the steps, collects what they need from the brokers' heartbeats, and handles the
// requests that set or describe a replication factor.

import type { Task, TaskRun } from '../base/async/task-scope.ts'
import type { Timer } from '../base/clock.ts'
import { type ClusterImage, findTopic, ordinaryBrokers, topicNamed } from '../core/metadata/cluster-image.ts'
import {
  type AdjustmentFacts,
  decideAdjustReplicas,
  decideReplicationFactor,
  obstacleTo,
  partitionsLeft,
  partitionsToGrow,
  topicsToAdjust,
} from '../core/metadata/decisions/decide-replication-factor.ts'
import { highestInternalFactors, settledReplicationFactor } from '../core/metadata/replication-factor.ts'
import type { RequestOf } from '../formats/protocol/api.ts'
import type { brokerHeartbeat } from '../formats/protocol/peer/broker-lifecycle.ts'
import type { alterReplicationFactor, describeReplicationFactor } from '../formats/protocol/reassignments.ts'
import { VltavaError } from '../model/errors.ts'
import {
  type NodeId,
  type PartitionKey,
  partitionKey,
  type TopicId,
  type TopicPartition,
} from '../model/ids.ts'
import { checkExistingTopicName, isCoordinatorTopic } from '../model/topic-name.ts'
import type { QuorumContext } from './controller.ts'

const STEP: Task<never> = { name: 'adjust-replicas', onError: 'fatal' }
/** The delay between a change of the metadata and the next step, so that one step sees several reassignments that have completed. */
const STEP_DELAY_MS = 50
/** Routine heartbeats trigger a step at most this often, however many brokers there are, because a step reads all partitions. */
const RETRY_INTERVAL_MS = 1_000
/** A large change takes thousands of steps, which must not each measure all partitions that are still to come. */
const SIZES_MAX_AGE_MS = 5_000
/** After a cancellation, the operator has this long to reassign the topic before it grows by itself again. */
const PAUSE_AFTER_CANCEL_MS = 10 * 60_000

type Heartbeat = RequestOf<typeof brokerHeartbeat>

/** What a broker's latest heartbeat said: its configured replication factors of the internal topics, and its logs with corrupt records. */
interface Report extends Pick<Heartbeat, 'brokerEpoch' | 'internalTopicFactors'> {
  /** The controller's term. A report from an earlier one may be outdated. */
  readonly term: number
  readonly damagedLogs: ReadonlySet<PartitionKey>
}

export class ReplicaAdjuster {
  readonly #context: QuorumContext
  readonly #reports = new Map<NodeId, Report>()
  readonly #pausedUntilMs = new Map<TopicId, number>()
  #timer: Timer | null = null
  /**
   * Whether the last step found a topic to adjust. If so, heartbeats trigger further steps, since one may report what the topic waits for.
   */
  #hasWork = false
  #lastStepMs = 0
  /** The measurement of partition sizes that a step is waiting for; null if no step waits. */
  #measuring: Promise<void> | null = null

  constructor(context: QuorumContext) {
    this.#context = context
    let seen = context.controller.image
    context.controller.onImage((image) => {
      if (
        image.topics !== seen.topics ||
        image.brokers !== seen.brokers ||
        image.brokerConfigs !== seen.brokerConfigs
      )
        this.#schedule()
      seen = image
    })
  }

  onHeartbeat(brokerId: NodeId, { brokerEpoch, internalTopicFactors, damagedLogs, disk }: Heartbeat): void {
    const { activeTerm: term, image } = this.#context.controller
    if (term === null || image.brokers.get(brokerId)?.brokerEpoch !== brokerEpoch) return
    this.#context.controller.disks.report(brokerId, disk)
    const isFirstReport = this.#reportOf(image, brokerId) === null
    const damaged = new Set(damagedLogs.map(({ topicId, partition }) => partitionKey(topicId, partition)))
    this.#reports.set(brokerId, { term, brokerEpoch, internalTopicFactors, damagedLogs: damaged })
    const mayRetry = this.#context.clock.monotonicMs() - this.#lastStepMs >= RETRY_INTERVAL_MS
    if (isFirstReport || (mayRetry && (this.#hasWork || this.#pausedUntilMs.size > 0))) this.#schedule()
  }

  /**
   * Pauses the automatic growth of a topic after an operator has cancelled one of its reassignments. Call it within the command that
   * cancels, so that no step can start the reassignment again in between.
   */
  onCancel(topicName: string): void {
    const { controller, clock } = this.#context
    const topicId = controller.image.topicIds.get(topicName)
    if (topicId !== undefined) this.#pausedUntilMs.set(topicId, clock.monotonicMs() + PAUSE_AFTER_CANCEL_MS)
  }

  isKnownDamaged(brokerId: NodeId, { topicId, partition }: TopicPartition): boolean {
    const report = this.#reportOf(this.#context.controller.image, brokerId)
    return report?.damagedLogs.has(partitionKey(topicId, partition)) === true
  }

  /**
   * Runs a scheduled step now, and resolves once it has made its decision. A tool that balances or drains brokers lists the reassignments
   * first, and must not find the list empty only because it asked between two steps.
   */
  async stepIfDue(): Promise<void> {
    if (this.#timer !== null) this.#context.tasks.spawn(STEP, (run) => this.#step(run))
    await this.#measuring
  }

  async alterReplicationFactor(body: RequestOf<typeof alterReplicationFactor>) {
    const { controller, log } = this.#context
    const topic = findTopic(controller.image, body.topic)
    const growing = topic?.partitions.filter(
      (partition) =>
        settledReplicationFactor(partition) < (body.replicationFactor ?? Number.POSITIVE_INFINITY),
    )
    await controller.disks.measure(growing?.map((partition) => ({ topic: topic!, partition })) ?? [])
    const accepted = await controller.run((context) => {
      const { internalFactors } = this.facts(context.image)
      // For an internal topic, null stands for the factor that the brokers' settings give it, which only their heartbeats report.
      const needsBrokerSettings = body.replicationFactor === null && isCoordinatorTopic(body.topic)
      if (needsBrokerSettings && !this.#hasAllReports(context.image))
        throw new VltavaError(
          'NOT_CONTROLLER',
          'The controller does not know the settings of the brokers yet.',
        )
      return decideReplicationFactor(context, body, internalFactors)
    }, body.timeoutMs)
    if (!body.validateOnly)
      log.info('replication-factor-set', { topic: body.topic, replicationFactor: accepted.replicationFactor })
    return { body: accepted }
  }

  async describeReplicationFactor({
    topic: name,
    replicationFactor,
    timeoutMs,
  }: RequestOf<typeof describeReplicationFactor>) {
    const body = await this.#context.controller.run((context) => {
      const { image } = context
      const topic = topicNamed(image, checkExistingTopicName(name))
      const response = {
        metadataOffset: image.metadataOffset,
        partitions: topic.partitions.length,
        partitionsLeft: partitionsLeft(topic, replicationFactor),
        target: topic.replication?.target ?? null,
        obstacle: obstacleTo(context, { topic, replicationFactor }, this.facts(image)),
      }
      return { records: [], response }
    }, timeoutMs)
    return { body }
  }

  #schedule(): void {
    if (this.#context.controller.activeTerm === null) return
    this.#timer ??= this.#context.tasks.spawnAfter(STEP, STEP_DELAY_MS, (run) => this.#step(run))
  }

  /**
   * Finds the topics to adjust, measures the partitions that are to grow, and commits the reassignments that can start. Those change the
   * metadata, as does their completion, and each such change schedules the next step.
   */
  async #step(run: TaskRun): Promise<void> {
    const { controller, clock } = this.#context
    this.#timer?.cancel()
    this.#timer = null
    // The step that is measuring decides on the metadata as it is afterwards.
    if (this.#measuring !== null) return
    this.#lastStepMs = clock.monotonicMs()
    for (const [topicId, untilMs] of this.#pausedUntilMs)
      if (untilMs <= this.#lastStepMs) this.#pausedUntilMs.delete(topicId)
    const { image, activeTerm } = controller
    if (activeTerm === null) return
    const facts = this.facts(image)
    const topics = topicsToAdjust(image, facts)
    this.#hasWork = topics.length > 0
    if (!this.#hasWork) return
    this.#measuring = controller.disks.measure(partitionsToGrow(image, topics, facts), SIZES_MAX_AGE_MS)
    await this.#measuring
    this.#measuring = null
    if (controller.activeTerm !== activeTerm || this.#context.tasks.isStopped) return
    await controller.runForTask(run, (context) => decideAdjustReplicas(context, this.facts(context.image)))
  }

  /** What a step needs to know beyond the metadata: the reports of the brokers, their bad disks, and the paused topics. */
  facts(image: ClusterImage): AdjustmentFacts {
    const { controller } = this.#context
    for (const brokerId of this.#reports.keys())
      if (!image.brokers.has(brokerId)) this.#reports.delete(brokerId)
    return {
      internalFactors: highestInternalFactors(
        ordinaryBrokers(image).flatMap(
          ({ brokerId }) => this.#reportOf(image, brokerId)?.internalTopicFactors ?? [],
        ),
      ),
      pausedTopics: new Set(this.#pausedUntilMs.keys()),
      isDiskFull: (brokerId) => controller.sessions?.health.isDiskFull(brokerId) ?? false,
      isSidelined: (brokerId) => Boolean(controller.sessions?.health.sidelined(brokerId)),
      isKnownIntact: (brokerId, { topicId, partition }) =>
        this.#reportOf(image, brokerId)?.damagedLogs.has(partitionKey(topicId, partition)) === false,
    }
  }

  #hasAllReports(image: ClusterImage): boolean {
    const running = ordinaryBrokers(image).filter(({ fenced }) => !fenced)
    return running.length > 0 && running.every(({ brokerId }) => this.#reportOf(image, brokerId) !== null)
  }

  #reportOf(image: ClusterImage, brokerId: NodeId): Report | null {
    const report = this.#reports.get(brokerId)
    const isCurrent =
      report?.term === this.#context.controller.activeTerm &&
      report.brokerEpoch === image.brokers.get(brokerId)?.brokerEpoch
    return isCurrent ? report : null
  }
}
