// The active controller's handlers for the requests of operators about topics, configs, elections, reassignments, brokers and standbys.
// Most handlers only run the matching command from src/core/metadata/decisions/, and respond once its records are committed.
//
// Clients repeat a request after NOT_CONTROLLER. So a change that must not happen twice uses `runNonIdempotent` instead of `run`, which
// reports an unknown outcome as a timeout. A command is synchronous, so the disks that it needs to know are measured before it.
//
// Each handler gets the `Voter`, which holds the parts of this member of the controller quorum. Its `replicaAdjuster` starts reassignments
// that bring topics to their replication factor. Its `replicaRemovals` checks that a reassignment removes no last intact copy of a log.
import type { Clock } from '../base/clock.ts'
import { RateLimitedLog } from '../base/log.ts'
import { type ClusterImage, partitionsOf } from '../core/metadata/cluster-image.ts'
import {
  decideCordonBroker,
  decideUnregisterBroker,
  type IncarnationLiveness,
} from '../core/metadata/decisions/decide-brokers.ts'
import {
  decideAlterBrokerConfigs,
  decideAlterGroupConfigs,
  decideAlterTopicConfigs,
} from '../core/metadata/decisions/decide-configs.ts'
import type { ElectLeadersResult } from '../core/metadata/decisions/decide-elections.ts'
import { decideMoveStep, type MoveFacts, partitionsToCopy } from '../core/metadata/decisions/decide-move.ts'
import { decideReassign, partitionsThatGain } from '../core/metadata/decisions/decide-reassign.ts'
import { decideReplicaRole } from '../core/metadata/decisions/decide-replica-role.ts'
import { decideStandbyChange } from '../core/metadata/decisions/decide-standby.ts'
import {
  type CreateTopic,
  decideChangeTopic,
  decideCreatePartitions,
  decideCreateTopic,
  decideDeleteTopic,
} from '../core/metadata/decisions/decide-topics.ts'
import { invalidRequest, type MetadataChangeResponse } from '../core/metadata/decisions/decision.ts'
import { whyMoveWaits } from '../core/metadata/reassignment.ts'
import { newDeadLetterTopic } from '../core/metadata/settings/group-configs.ts'
import { type ResponseOf, wireErrorOrNone } from '../formats/protocol/api.ts'
import {
  changeStandby,
  cordonBroker,
  describeStandbys,
  moveCluster,
  readMetadataLog,
  unregisterBroker,
} from '../formats/protocol/cluster-admin.ts'
import { alterConfigs } from '../formats/protocol/configs.ts'
import { electLeaders, electUncleanLeaders, planUncleanElections } from '../formats/protocol/elections.ts'
import { changeTopic } from '../formats/protocol/peer/metadata-changes.ts'
import {
  alterPartitionReassignments,
  alterReplicationFactor,
  changeReplicaRole,
  describeReplicationFactor,
  listPartitionReassignments,
  OBSTACLE_MAX_CHARACTERS,
} from '../formats/protocol/reassignments.ts'
import { createPartitions, createTopic, deleteTopic } from '../formats/protocol/topics.ts'
import { VltavaError } from '../model/errors.ts'
import type { IncarnationId } from '../model/ids.ts'
import {
  CONFIG_REFUSAL_LINES_MAX,
  PARTITIONS_PER_REQUEST_MAX,
  REFUSED_TOPIC_MEMORY_MS,
  REFUSED_TOPICS_MAX,
} from '../model/limits.ts'
import { withoutCredentials } from './access-handlers.ts'
import type { Controller, DecideCommand } from './controller.ts'
import type { ControllerContext } from './controller-context.ts'
import type { HandleWithVoter, Voter } from './voter.ts'

/**
 * How long the response to a reassignment waits for the check that precedes the removal of replicas (replica-removals.ts). Small logs are
 * checked within this time, so their reassignment is complete when the response arrives.
 */
const REMOVAL_WAIT_MS = 1_000

const REASON_MAX_CHARACTERS = 200

export function addAdminHandlers(handle: HandleWithVoter, context: ControllerContext): void {
  const refusalLog = new RateLimitedLog(context, CONFIG_REFUSAL_LINES_MAX)
  addTopicHandlers(handle, new RefusedTopics(context.clock), refusalLog)
  addConfigHandler(handle, context, refusalLog)
  addLeadershipHandlers(handle)
  addReassignmentHandlers(handle)
  addNodeHandlers(handle, context)
  // Returns committed metadata log entries from memory, starting no earlier than the log start offset.
  handle(readMetadataLog, ({ controller }, { body }) => {
    const { committedLog } = controller
    controller.requireActive()
    const { startOffset, lastOffset } = committedLog
    const fromOffset = Math.max(startOffset, Math.min(body.fromOffset, lastOffset + 1))
    const entries = committedLog.read({ fromOffset, maxBytes: body.maxBytes }).map(withoutCredentials)
    return { body: { startOffset, endOffset: lastOffset, fromOffset, entries } }
  })
}

function addTopicHandlers(
  handle: HandleWithVoter,
  refusedTopics: RefusedTopics,
  refusalLog: RateLimitedLog,
): void {
  handle(createTopic, async (voter, { body }) => ({
    body: await voter.controller.runNonIdempotent((context) => {
      const decide = () => decideCreateTopic(voter.placementContext(context), body)
      // `isAutomatic` marks the auto-creation of a topic that a client has used without creating it.
      if (!body.isAutomatic) return decideExplicitCreation(body, decide)
      if (!context.image.topicIds.has(body.name)) refusedTopics.checkAutoCreation(body.name)
      return decide()
    }, body.timeoutMs),
  }))
  handle(changeTopic, async (voter, { body }) => ({
    body: await voter.controller.runNonIdempotent((context) => {
      const { change, validateOnly } = body
      const decide = () => decideChangeTopic(voter.placementContext(context), body)
      return change.type === 'create' ? decideExplicitCreation({ ...change, validateOnly }, decide) : decide()
    }, body.timeoutMs),
  }))
  handle(createPartitions, async (voter, { body }) => ({
    body: await voter.controller.runNonIdempotent(
      (context) => decideCreatePartitions(voter.placementContext(context), body),
      body.timeoutMs,
    ),
  }))
  handle(deleteTopic, async ({ controller }, { body }) => ({
    body: await controller.runNonIdempotent((context) => decideDeleteTopic(context, body), body.timeoutMs),
  }))

  /** Logs a refusal, and keeps the topic from being auto-created without the configs that were asked for. */
  function decideExplicitCreation<Result>(
    { name, configs, validateOnly = false }: CreateTopic & { readonly validateOnly?: boolean },
    decide: () => Result,
  ): Result {
    try {
      const decision = decide()
      if (!validateOnly) refusedTopics.delete(name)
      return decision
    } catch (thrown) {
      if (!(thrown instanceof VltavaError) || thrown.code === 'TOPIC_ALREADY_EXISTS') throw thrown
      const { code, retriable, message: reason } = thrown
      if (!retriable) refusalLog.warn('topic-refused', { topic: name, validateOnly, reason })
      if (configs.length > 0 && !validateOnly && code !== 'INVALID_TOPIC') refusedTopics.add(name, reason)
      throw thrown
    }
  }
}

function addConfigHandler(
  handle: HandleWithVoter,
  { settings }: ControllerContext,
  refusalLog: RateLimitedLog,
): void {
  handle(alterConfigs, async ({ controller }, { body, connection }) => {
    const { resource, name, changes, validateOnly } = body
    const decide: DecideCommand<MetadataChangeResponse> = (context) => {
      try {
        // Refuse a client that is connected directly, and so has no node `identity`. Only a broker can check that the client may read the
        // topics of the group.
        if (connection.identity === null && newDeadLetterTopic(body) !== null)
          throw invalidRequest('A dead-letter topic can be set only through a broker. Connect to one.')
        if (resource === 'group')
          return decideAlterGroupConfigs(context, { groupId: name, changes, validateOnly }, settings)
        return resource === 'broker'
          ? decideAlterBrokerConfigs(context, { name, changes, validateOnly })
          : decideAlterTopicConfigs(context, { topic: name, changes, validateOnly })
      } catch (thrown) {
        if (thrown instanceof VltavaError)
          refusalLog.warn('configs-refused', { resource, name, validateOnly, reason: thrown.message })
        throw thrown
      }
    }
    return { body: await controller.runNonIdempotent(decide, body.timeoutMs) }
  })
}

function addLeadershipHandlers(handle: HandleWithVoter): void {
  handle(electLeaders, async ({ controller }, { body }) =>
    electionReply(await controller.uncleanElections.elect(body)),
  )
  handle(planUncleanElections, async ({ controller }, { body }) => ({
    body: await controller.uncleanElections.plan(body),
  }))
  handle(electUncleanLeaders, async ({ controller }, { body }) =>
    electionReply(await controller.uncleanElections.electAsPlanned(body)),
  )
  handle(changeReplicaRole, async ({ controller }, { body }) => ({
    body: await controller.runNonIdempotent((context) => decideReplicaRole(context, body), body.timeoutMs),
  }))
}

function electionReply({ metadataOffset, partitions }: ElectLeadersResult): {
  readonly body: ResponseOf<typeof electLeaders>
} {
  const results = partitions.map(({ error, ...row }) => ({ ...row, error: wireErrorOrNone(error) }))
  return { body: { metadataOffset, partitions: results } }
}

function addReassignmentHandlers(handle: HandleWithVoter): void {
  handle(alterPartitionReassignments, async (voter, { body: request }) => {
    const { controller, replicaAdjuster, replicaRemovals } = voter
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
  })
  handle(listPartitionReassignments, async (voter, { body: request }) => {
    const { controller, replicaAdjuster, replicaRemovals } = voter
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
  })
  handle(alterReplicationFactor, ({ replicaAdjuster }, { body }) =>
    replicaAdjuster.alterReplicationFactor(body),
  )
  handle(describeReplicationFactor, ({ replicaAdjuster }, { body }) =>
    replicaAdjuster.describeReplicationFactor(body),
  )
}

/**
 * Decommissions brokers, changes standbys, and moves the whole cluster to other nodes (ADR 116). A standby is a node that copies the whole
 * cluster for disaster recovery (ADR 111). A cordoned broker gets no new replicas.
 */
function addNodeHandlers(handle: HandleWithVoter, { clock, log, nodeId: ownId }: ControllerContext): void {
  handle(cordonBroker, async ({ controller }, { body: { timeoutMs, ...request } }) => {
    const body = await controller.runNonIdempotent(
      (context) => decideCordonBroker(context, request),
      timeoutMs,
    )
    log.info(request.cordoned ? 'broker-cordoned' : 'broker-uncordoned', { brokerId: request.brokerId })
    return { body }
  })
  handle(unregisterBroker, async ({ controller }, { body: { brokerId, timeoutMs } }) => {
    const request = { brokerId, incarnationLiveness: livenessAt(controller) }
    const body = await controller.runNonIdempotent(
      (context) => decideUnregisterBroker(context, request),
      timeoutMs,
    )
    log.info('broker-unregistered', { brokerId })
    return { body }
  })
  handle(changeStandby, async ({ controller }, { body: { nodeId, otherNodeIds, change, timeoutMs } }) => {
    const incarnationLiveness = livenessAt(controller)
    const body = await controller.runNonIdempotent(
      (context) => decideStandbyChange(context, { nodeId, otherNodeIds, change, incarnationLiveness }),
      timeoutMs,
    )
    log.info('standby-changed', { standbyId: nodeId, otherNodeIds, change })
    return { body }
  })
  // Each request takes one step, such as promoting standbys or moving votes. The client repeats it until the move is done.
  handle(moveCluster, async (voter, { body: { nodeIds, timeoutMs } }) => {
    const { controller } = voter
    await controller.disks.measure(partitionsToCopy(controller.image, nodeIds))
    let recordCount = 0
    const body = await controller.run((context) => {
      const decision = decideMoveStep(context, nodeIds, moveFacts(voter, context.image))
      recordCount = decision.records.length
      return decision
    }, timeoutMs)
    if (recordCount > 0)
      log.info('cluster-move-step', { nodeIds, stage: body.progress.stage, records: recordCount })
    return { body }
  })
  handle(describeStandbys, ({ controller }) => {
    const { sessions, image } = controller
    if (sessions === null) throw controller.notControllerError()
    const standbys = sessions.standbyReports.describe(image, clock.monotonicMs())
    return { body: { standbys, controllerId: ownId } }
  })
}

/**
 * What a step of the move needs to know beyond the metadata: the state of the quorum, and what the brokers and standbys have reported. It
 * runs within a command, and so on the active controller, which has sessions.
 */
function moveFacts(
  { controller, autoJoiner, replicaAdjuster, context }: Voter,
  image: ClusterImage,
): MoveFacts {
  const { standbyReports, health } = controller.sessions!
  return {
    ...replicaAdjuster.facts(image),
    quorum: autoJoiner.observe(),
    standbys: standbyReports.describe(image, context.clock.monotonicMs()),
    hasReported: (brokerId) => health.hasReported(brokerId),
  }
}

function livenessAt(controller: Controller): (id: IncarnationId) => IncarnationLiveness {
  return (id) => controller.sessions?.incarnationLiveness(id) ?? 'unknown'
}

/**
 * The topics that must not be auto-created, because a request to create them with configs failed. A tool whose request to create a topic is
 * refused often writes to the topic anyway, as MirrorMaker does. Auto-creation would then give it the default configs, and retention would
 * delete the records of what was meant to be a compacted topic.
 */
export class RefusedTopics {
  readonly #clock: Clock
  /** By topic name, with the refusal that was least recently added or renewed first. */
  readonly #refusals = new Map<string, { readonly reason: string; readonly untilMs: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(topic: string, reason: string): void {
    this.#refusals.delete(topic)
    this.#refusals.set(topic, {
      reason: reason.slice(0, REASON_MAX_CHARACTERS),
      untilMs: this.#clock.monotonicMs() + REFUSED_TOPIC_MEMORY_MS,
    })
    if (this.#refusals.size > REFUSED_TOPICS_MAX) this.#refusals.delete(this.#refusals.keys().next().value!)
  }

  delete(topic: string): void {
    this.#refusals.delete(topic)
  }

  /**
   * Each attempt renews the refusal, so that a producer that retries for ever does not outlast it.
   * @throws VltavaError INVALID_CONFIG if the topic must not be auto-created
   */
  checkAutoCreation(topic: string): void {
    const refusal = this.#refusals.get(topic)
    if (refusal === undefined || refusal.untilMs <= this.#clock.monotonicMs()) return
    this.add(topic, refusal.reason)
    throw new VltavaError(
      'INVALID_CONFIG',
      `Topic ${topic} is not auto-created, because it would lack the configs of a request that failed. Create it explicitly. ` +
        `That request failed with: ${refusal.reason}`,
    )
  }
}
