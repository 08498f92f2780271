// ConsumerGroupHeartbeat (KIP-848). Its request and response omit unchanged fields; the coordinator uses complete ones.
import type { BrokerServices } from '../../broker/broker-flows.ts'
import { type MemberMetadata, STATIC_LEAVE_EPOCH } from '../../groups/group-records.ts'
import type { HeartbeatResult, MemberState } from '../../groups/membership.ts'
import { toKeys, toPartitionSet } from '../../groups/partition-sets.ts'
import { ownedPartitionKeys } from '../../groups/reconcile.ts'
import type { consumerGroupHeartbeatApi } from '../../kafka-wire/apis/consumer-groups.ts'
import type { RequestOf, ResponseOf } from '../../kafka-wire/codec/api.ts'
import { VltavaError } from '../../model/errors.ts'
import { ASSIGNORS, type AssignorName } from '../../model/group-names.ts'
import type { KafkaCall } from '../serving/call.ts'
import { toGroupError } from './group-errors.ts'
import { checkName, newMemberId, sanitizeClientLabel } from './member-names.ts'
import { TopicPatterns } from './topic-patterns.ts'

type Api = typeof consumerGroupHeartbeatApi

/** The broker cannot push assignments to Kafka clients, so they heartbeat at this interval until reconciled. */
const RECONCILING_HEARTBEAT_MS = 250

export class ConsumerHeartbeats {
  readonly #broker: BrokerServices
  readonly #topicPatterns = new TopicPatterns()

  constructor(broker: BrokerServices) {
    this.#broker = broker
  }

  async handle(call: KafkaCall<Api>): Promise<ResponseOf<Api>> {
    const { groups, environment } = this.#broker
    const { request, clientId } = call
    const { groupId, memberEpoch } = request
    try {
      checkRequest(request)
      const isUnnamed = request.memberId === '' && memberEpoch === 0
      const memberId = isUnnamed
        ? newMemberId(clientId, environment.random)
        : checkName('The member id', request.memberId)
      if (memberEpoch < 0) {
        await groups.leave(groupId, { memberId, willReturn: memberEpoch === STATIC_LEAVE_EPOCH })
        return { memberId, memberEpoch }
      }
      if (request.subscribedTopicRegex || this.#knownMember(request)?.metadata.pattern)
        await this.#topicPatterns.loadRegexEngine()
      return await this.#heartbeat(call, memberId)
    } catch (error) {
      return toGroupError(error, {
        INCONSISTENT_GROUP_PROTOCOL: 'GROUP_ID_NOT_FOUND',
        INVALID_TOPIC: 'INVALID_REQUEST',
      })
    }
  }

  async #heartbeat(call: KafkaCall<Api>, memberId: string): Promise<ResponseOf<Api>> {
    const { groups } = this.#broker
    const { request, connection } = call
    const { groupId, memberEpoch } = request
    groups.requireCoordinator(groupId)
    const { metadata: known, current } = this.#knownMember(request) ?? {}
    const ownedBefore = current === undefined ? [] : ownedPartitionKeys(current)
    const owned = request.topicPartitions ?? toPartitionSet(ownedBefore)
    const result = await groups.heartbeat(
      groupId,
      { memberId, memberEpoch, owned, metadata: this.#mergeMetadata(call, known) },
      connection,
    )
    const assigned = toKeys(result.assignment)
    const isUnchanged =
      hasOnlyChangedFields(request, result) &&
      ownedBefore.length === assigned.size &&
      ownedBefore.every((key) => assigned.has(key))
    const nextHeartbeatDelayMs = groups.nextHeartbeatDelayMs(groupId)
    const isReconciled = groups.isMemberReconciled(groupId, memberId)
    return {
      memberId,
      memberEpoch: result.memberEpoch,
      heartbeatIntervalMs: isReconciled
        ? nextHeartbeatDelayMs
        : Math.min(nextHeartbeatDelayMs, RECONCILING_HEARTBEAT_MS),
      assignment: isUnchanged ? null : { topicPartitions: result.assignment },
    }
  }

  /** The member's stored state; none for a joining member (epoch 0). */
  #knownMember({ groupId, memberId, memberEpoch }: RequestOf<Api>): MemberState | undefined {
    return memberEpoch === 0 ? undefined : this.#broker.groups.findMember(groupId, memberId)
  }

  #mergeMetadata(
    { request, clientId, connection, permissions }: KafkaCall<Api>,
    known: MemberMetadata | undefined,
  ): MemberMetadata {
    const { pattern: knownPattern = '', topics = [], rebalanceTimeoutMs = 0 } = known ?? {}
    const pattern = request.subscribedTopicRegex ?? knownPattern
    const names = request.subscribedTopicNames ?? this.#topicPatterns.notMatching(knownPattern, topics)
    const matches = [...this.#topicPatterns.matching(pattern, this.#broker.image.topicIds)]
    return {
      instanceId: checkName('group.instance.id', request.instanceId) ?? known?.instanceId ?? null,
      rack: checkName('client.rack', request.rackId || null) ?? known?.rack ?? null,
      clientId: sanitizeClientLabel(clientId),
      host: connection.host,
      topics: [...names, ...matches.filter((name) => permissions?.mayDescribe(name) ?? true)],
      pattern,
      rebalanceTimeoutMs: request.rebalanceTimeoutMs < 0 ? rebalanceTimeoutMs : request.rebalanceTimeoutMs,
      assignor: parseAssignor(request.serverAssignor) ?? known?.assignor ?? null,
    }
  }
}

/** After a lost response a client resends all fields, so a heartbeat with a rebalance timeout is not an incremental one. */
function hasOnlyChangedFields(request: RequestOf<Api>, result: HeartbeatResult): boolean {
  return request.rebalanceTimeoutMs < 0 && request.memberEpoch === result.memberEpoch
}

function checkRequest(request: RequestOf<Api>): void {
  const { memberEpoch, rebalanceTimeoutMs, subscribedTopicNames, subscribedTopicRegex } = request
  if (memberEpoch < STATIC_LEAVE_EPOCH)
    throw new VltavaError(
      'INVALID_REQUEST',
      `A member epoch is ${STATIC_LEAVE_EPOCH} or more, got ${memberEpoch}.`,
    )
  if (
    memberEpoch === 0 &&
    (rebalanceTimeoutMs < 0 || (subscribedTopicNames ?? subscribedTopicRegex) === null)
  )
    throw new VltavaError(
      'INVALID_REQUEST',
      'A member that joins must send its rebalance timeout, and its topics or a pattern.',
    )
}

function parseAssignor(name: string | null): AssignorName | null {
  const found = name === null ? null : ASSIGNORS.find((known) => known === name)
  if (found !== undefined) return found
  throw new VltavaError(
    'UNSUPPORTED_ASSIGNOR',
    `group.remote.assignor must be ${ASSIGNORS.join(' or ')}, got "${sanitizeClientLabel(name!)}".`,
  )
}
