// The active controller's handlers for admin requests: topics, configs, elections, reassignments and the removal of brokers. Most handlers
// only run the matching command from src/core/metadata/decisions/, and respond once its records are committed.
import type { Clock } from '../base/clock.ts'
import type { Log } from '../base/log.ts'
import type { Random } from '../base/random.ts'
import { RateLimitedLog } from '../base/rate-limited-log.ts'
import { type ClusterImage, partitionsOf } from '../core/metadata/cluster-image.ts'
import { decideCordonBroker, decideUnregisterBroker } from '../core/metadata/decisions/decide-brokers.ts'
import {
  decideAlterBrokerConfigs,
  decideAlterGroupConfigs,
  decideAlterTopicConfigs,
} from '../core/metadata/decisions/decide-configs.ts'
import type { ElectLeadersResult } from '../core/metadata/decisions/decide-elections.ts'
import { decideKeyCheckReport } from '../core/metadata/decisions/decide-key-check.ts'
import { decideReassign, partitionsThatGain } from '../core/metadata/decisions/decide-reassign.ts'
import { decideReplicaRole } from '../core/metadata/decisions/decide-replica-role.ts'
import {
  type BrokersExpectedToRegister,
  type CreateTopic,
  decideChangeTopic,
  decideCoordinatorTopic,
  decideCreatePartitions,
  decideCreateTopic,
  decideDeleteTopic,
  type PlacementContext,
} from '../core/metadata/decisions/decide-topics.ts'
import type { DecisionContext } from '../core/metadata/decisions/decision.ts'
import { whyMoveWaits } from '../core/metadata/reassignment.ts'
import { type GroupConfigBounds, newDeadLetterTopic } from '../core/metadata/settings/group-configs.ts'
import type { ResponseOf } from '../formats/protocol/api.ts'
import type { cordonBroker, unregisterBroker } from '../formats/protocol/broker-removal.ts'
import type { alterConfigs } from '../formats/protocol/configs.ts'
import type { electLeaders } from '../formats/protocol/elect-leaders.ts'
import { wireErrorOrNone } from '../formats/protocol/error-schema.ts'
import type { createOffsetsTopic } from '../formats/protocol/groups/group-admin.ts'
import type { reportKeyCheck } from '../formats/protocol/keys/report-key-check.ts'
import type { readMetadataLog } from '../formats/protocol/metadata-log.ts'
import {
  type alterPartitionReassignments,
  type listPartitionReassignments,
  OBSTACLE_MAX_CHARACTERS,
} from '../formats/protocol/reassign.ts'
import type { changeReplicaRole } from '../formats/protocol/replica-role.ts'
import type { createTimersTopic } from '../formats/protocol/timers/timers.ts'
import type { changeTopic, createPartitions, createTopic, deleteTopic } from '../formats/protocol/topics.ts'
import type { createTransactionsTopic } from '../formats/protocol/transactions/create-transactions-topic.ts'
import type { electUncleanLeaders, planUncleanElections } from '../formats/protocol/unclean-elections.ts'
import type { Call } from '../io/net/router.ts'
import { VltavaError } from '../model/errors.ts'
import { OFFSETS_TOPIC } from '../model/group-names.ts'
import { CONFIG_REFUSAL_LINES_MAX, PARTITIONS_PER_REQUEST_MAX } from '../model/limits.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../model/topic-name.ts'
import type { Controller, DecideCommand } from './controller.ts'
import type { Reply } from './controller-environment.ts'
import { withoutCredentials } from './credential-secrecy.ts'
import { RefusedTopics } from './refused-topics.ts'
import type { ReplicaAdjuster } from './replica-adjuster.ts'
import type { ReplicaRemovals } from './replica-removals.ts'

/**
 * How long the response to a reassignment waits for the check that precedes the removal of replicas (replica-removals.ts). Small logs are
 * checked within this time, so their reassignment is complete when the response arrives.
 */
const REMOVAL_WAIT_MS = 1_000

export interface AdminHandlersOptions {
  readonly controller: Controller
  readonly clock: Clock
  readonly random: Random
  readonly groupConfigBounds: GroupConfigBounds
  readonly brokersExpectedToRegister: (image: ClusterImage) => BrokersExpectedToRegister
  readonly replicaAdjuster: ReplicaAdjuster
  readonly replicaRemovals: ReplicaRemovals
  readonly log: Log
}

export class AdminHandlers {
  readonly #options: AdminHandlersOptions
  readonly #refusedTopics: RefusedTopics
  readonly #refusalLog: RateLimitedLog

  constructor(options: AdminHandlersOptions) {
    this.#options = options
    this.#refusedTopics = new RefusedTopics(options.clock)
    this.#refusalLog = new RateLimitedLog(options, CONFIG_REFUSAL_LINES_MAX)
  }

  createTopic({ body }: Call<typeof createTopic>): Reply<typeof createTopic> {
    return this.#runNonIdempotent(body, (context) => {
      const decide = () => decideCreateTopic(this.#placementContext(context), body)
      // `isAutomatic` marks the auto-creation of a topic that a client has used without creating it.
      if (!body.isAutomatic) return this.#decideExplicitCreation(body, decide)
      if (!context.image.topicIds.has(body.name)) this.#refusedTopics.checkAutoCreation(body.name)
      return decide()
    })
  }

  createOffsetsTopic({ body }: Call<typeof createOffsetsTopic>): Reply<typeof createOffsetsTopic> {
    return this.#run(body, (context) =>
      decideCoordinatorTopic(this.#placementContext(context), OFFSETS_TOPIC, body),
    )
  }

  createTransactionsTopic({
    body,
  }: Call<typeof createTransactionsTopic>): Reply<typeof createTransactionsTopic> {
    return this.#run(body, (context) =>
      decideCoordinatorTopic(this.#placementContext(context), TRANSACTIONS_TOPIC, body),
    )
  }

  reportKeyCheck({ body }: Call<typeof reportKeyCheck>): Reply<typeof reportKeyCheck> {
    return this.#run(body, (context) => decideKeyCheckReport(context, body))
  }

  createTimersTopic({ body }: Call<typeof createTimersTopic>): Reply<typeof createTimersTopic> {
    return this.#run(body, (context) =>
      decideCoordinatorTopic(this.#placementContext(context), TIMERS_TOPIC, body),
    )
  }

  createPartitions({ body }: Call<typeof createPartitions>): Reply<typeof createPartitions> {
    return this.#runNonIdempotent(body, (context) =>
      decideCreatePartitions(this.#placementContext(context), body),
    )
  }

  changeTopic({ body }: Call<typeof changeTopic>): Reply<typeof changeTopic> {
    const { change, validateOnly } = body
    return this.#runNonIdempotent(body, (context) => {
      const decide = () => decideChangeTopic(this.#placementContext(context), body)
      return change.type === 'create'
        ? this.#decideExplicitCreation({ ...change, validateOnly }, decide)
        : decide()
    })
  }

  deleteTopic({ body }: Call<typeof deleteTopic>): Reply<typeof deleteTopic> {
    return this.#runNonIdempotent(body, (context) => decideDeleteTopic(context, body))
  }

  async electLeaders({ body }: Call<typeof electLeaders>): Reply<typeof electLeaders> {
    return electionReply(await this.#options.controller.uncleanElections.elect(body))
  }

  async planUncleanElections({
    body,
  }: Call<typeof planUncleanElections>): Reply<typeof planUncleanElections> {
    return { body: await this.#options.controller.uncleanElections.plan(body) }
  }

  async electUncleanLeaders({ body }: Call<typeof electUncleanLeaders>): Reply<typeof electUncleanLeaders> {
    return electionReply(await this.#options.controller.uncleanElections.electAsPlanned(body))
  }

  alterConfigs({ body, connection }: Call<typeof alterConfigs>): Reply<typeof alterConfigs> {
    const { resource, name, changes, validateOnly } = body
    return this.#runNonIdempotent(body, (context) => {
      try {
        // Refuse a client that is connected directly, and so has no node `identity`. Only a broker can check that the client may read the
        // topics of the group.
        if (connection.identity === null && newDeadLetterTopic(body) !== null)
          throw new VltavaError(
            'INVALID_REQUEST',
            'A dead-letter topic can be set only through a broker. Connect to one.',
          )
        if (resource === 'group')
          return decideAlterGroupConfigs(
            context,
            { groupId: name, changes, validateOnly },
            this.#options.groupConfigBounds,
          )
        return resource === 'broker'
          ? decideAlterBrokerConfigs(context, { name, changes, validateOnly })
          : decideAlterTopicConfigs(context, { topic: name, changes, validateOnly })
      } catch (thrown) {
        if (thrown instanceof VltavaError)
          this.#refusalLog.warn('configs-refused', { resource, name, validateOnly, reason: thrown.message })
        throw thrown
      }
    })
  }

  changeReplicaRole({ body }: Call<typeof changeReplicaRole>): Reply<typeof changeReplicaRole> {
    return this.#runNonIdempotent(body, (context) => decideReplicaRole(context, body))
  }

  async alterPartitionReassignments({
    body: request,
  }: Call<typeof alterPartitionReassignments>): Reply<typeof alterPartitionReassignments> {
    const { controller, replicaAdjuster, replicaRemovals } = this.#options
    const { throttleBytesPerSecond } = request
    const wanted = request.partitions.map((one) => ({ ...one, throttleBytesPerSecond }))
    await controller.disks.measure(partitionsThatGain(controller.image, wanted))
    const { partitions } = await controller.runNonIdempotent((context) => {
      const decision = decideReassign(context, wanted, (brokerId, log) =>
        replicaAdjuster.isKnownDamaged(brokerId, log),
      )
      // Null replicas cancel a reassignment. The adjuster then pauses the topic's automatic growth, or it would start the move again.
      for (const [i, { topic, error }] of decision.response.partitions.entries())
        if (error === null && request.partitions[i]!.replicas === null) replicaAdjuster.onCancel(topic)
      return decision
    }, request.timeoutMs)
    const results = partitions.map(({ error, ...row }) => ({ ...row, error: wireErrorOrNone(error) }))
    const topics = new Set(partitions.flatMap(({ topic, error }) => (error === null ? [topic] : [])))
    await replicaRemovals.whenChecked(topics, Math.min(REMOVAL_WAIT_MS, Math.floor(request.timeoutMs / 4)))
    return { body: { metadataOffset: controller.image.metadataOffset, partitions: results } }
  }

  async listPartitionReassignments({
    body: request,
  }: Call<typeof listPartitionReassignments>): Reply<typeof listPartitionReassignments> {
    const { controller, replicaAdjuster, replicaRemovals } = this.#options
    await replicaAdjuster.stepIfDue()
    const body = await controller.run(({ image }) => {
      const facts = replicaAdjuster.facts(image)
      const all = [...partitionsOf(image)].filter(({ partition }) => partition.reassignment !== null)
      const partitions = all.slice(0, PARTITIONS_PER_REQUEST_MAX).map(({ topic, partition: one }) => {
        const { partition, leader, isr, observers, reassignment } = one
        const reason =
          whyMoveWaits(image, one, facts) ?? replicaRemovals.obstacleOf({ topicId: topic.topicId, partition })
        const obstacle = reason?.slice(0, OBSTACLE_MAX_CHARACTERS)
        return { topic: topic.name, partition, leader, isr, observers, ...reassignment!, obstacle }
      })
      return {
        records: [],
        response: {
          metadataOffset: image.metadataOffset,
          total: all.length,
          partitions,
          throttlesMoves: true,
        },
      }
    }, request.timeoutMs)
    return { body }
  }

  async cordonBroker({
    body: { timeoutMs, ...request },
  }: Call<typeof cordonBroker>): Reply<typeof cordonBroker> {
    const { controller, log } = this.#options
    const body = await controller.runNonIdempotent(
      (context) => decideCordonBroker(context, request),
      timeoutMs,
    )
    log.info(request.cordoned ? 'broker-cordoned' : 'broker-uncordoned', { brokerId: request.brokerId })
    return { body }
  }

  async unregisterBroker({
    body: { brokerId, timeoutMs },
  }: Call<typeof unregisterBroker>): Reply<typeof unregisterBroker> {
    const { controller, log } = this.#options
    const body = await controller.runNonIdempotent(
      (context) =>
        decideUnregisterBroker(context, {
          brokerId,
          incarnationLiveness: (id) => controller.sessions?.incarnationLiveness(id) ?? 'unknown',
        }),
      timeoutMs,
    )
    log.info('broker-unregistered', { brokerId })
    return { body }
  }

  /** Returns committed metadata log entries from memory, starting no earlier than the log start offset. */
  readMetadataLog({ body }: Call<typeof readMetadataLog>): { body: ResponseOf<typeof readMetadataLog> } {
    const { controller } = this.#options
    const { committedLog } = controller
    if (controller.activeTerm === null) throw controller.notControllerError()
    const { startOffset, lastOffset } = committedLog
    const fromOffset = Math.max(startOffset, Math.min(body.fromOffset, lastOffset + 1))
    const entries = committedLog.read({ fromOffset, maxBytes: body.maxBytes }).map(withoutCredentials)
    return { body: { startOffset, endOffset: lastOffset, fromOffset, entries } }
  }

  /** Logs a refusal, and keeps the topic from being auto-created without the configs that were asked for. */
  #decideExplicitCreation<Result>(
    { name, configs, validateOnly = false }: CreateTopic & { readonly validateOnly?: boolean },
    decide: () => Result,
  ): Result {
    try {
      const decision = decide()
      if (!validateOnly) this.#refusedTopics.delete(name)
      return decision
    } catch (thrown) {
      if (!(thrown instanceof VltavaError) || thrown.code === 'TOPIC_ALREADY_EXISTS') throw thrown
      const { code, retriable, message: reason } = thrown
      if (!retriable) this.#refusalLog.warn('topic-refused', { topic: name, validateOnly, reason })
      if (configs.length > 0 && !validateOnly && code !== 'INVALID_TOPIC')
        this.#refusedTopics.add(name, reason)
      throw thrown
    }
  }

  async #run<Response>(
    { timeoutMs }: { readonly timeoutMs: number },
    decide: DecideCommand<Response>,
  ): Promise<{ readonly body: Response }> {
    return { body: await this.#options.controller.run(decide, timeoutMs) }
  }

  /**
   * For a command that must not run twice. If the controller loses its leadership midway, the client learns that the outcome is unknown.
   */
  async #runNonIdempotent<Response>(
    { timeoutMs }: { readonly timeoutMs: number },
    decide: DecideCommand<Response>,
  ): Promise<{ readonly body: Response }> {
    return { body: await this.#options.controller.runNonIdempotent(decide, timeoutMs) }
  }

  #placementContext(context: DecisionContext): PlacementContext {
    const { random, brokersExpectedToRegister } = this.#options
    return { ...context, random, expectedBrokers: brokersExpectedToRegister(context.image) }
  }
}

function electionReply({ metadataOffset, partitions }: ElectLeadersResult): {
  readonly body: ResponseOf<typeof electLeaders>
} {
  const results = partitions.map(({ error, ...row }) => ({ ...row, error: wireErrorOrNone(error) }))
  return { body: { metadataOffset, partitions: results } }
}
