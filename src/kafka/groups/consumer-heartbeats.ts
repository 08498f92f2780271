// Serves Kafka's ConsumerGroupHeartbeat (KIP-848). Its request and response omit the fields that have not changed, whereas the group
// coordinator works with complete ones. So the handler fills in the request from the member's stored state, and leaves an unchanged
// assignment out of the response.

import type { BrokerNode } from '../../broker/broker-node.ts'
import { toKeys, toPartitionSet } from '../../core/groups/context.ts'
import { type MemberMetadata, STATIC_LEAVE_EPOCH } from '../../core/groups/group-records.ts'
import { type HeartbeatResult, type MemberState, ownedPartitionKeys } from '../../core/groups/membership.ts'
import type { PatternMatches } from '../../core/groups/subscriptions.ts'
import { consumerGroupHeartbeatApi } from '../../formats/kafka-wire/apis/consumer-groups.ts'
import type { RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/api.ts'
import { VltavaError } from '../../model/errors.ts'
import { ASSIGNORS, type AssignorName } from '../../model/group-names.ts'
import type { TopicName } from '../../model/ids.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { type Policy, policy, toErrorFields } from '../serving/policy.ts'
import { toGroupError } from './group-errors.ts'
import { checkDescribable, whenGroupLoaded } from './group-loading.ts'
import { checkName, newMemberId, sanitizeClientLabel } from './member-names.ts'
import { TopicPatterns } from './topic-patterns.ts'

type Api = typeof consumerGroupHeartbeatApi

/** The broker cannot push assignments to Kafka clients, so they heartbeat at this interval until reconciled. */
const RECONCILING_HEARTBEAT_MS = 250

export function addConsumerHeartbeatHandler(router: KafkaRouter, broker: BrokerNode): void {
  const heartbeats = new ConsumerHeartbeats(broker)
  router.handle(
    consumerGroupHeartbeatApi,
    heartbeatPolicy,
    whenGroupLoaded((call) => heartbeats.handle(call)),
  )
}

/** The handler itself filters the topics that a subscription pattern matches. */
const heartbeatPolicy: Policy<Api> = policy(
  ACTIONS.consumeInGroup,
  ({ request, check, permissions, serve }) => {
    const denial = check(request.groupId) ?? checkDescribable(permissions, request.subscribedTopicNames ?? [])
    return denial === null ? serve() : toErrorFields(denial)
  },
)

class ConsumerHeartbeats {
  readonly #broker: BrokerNode
  readonly #topicPatterns = new TopicPatterns()

  constructor(broker: BrokerNode) {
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
      return toGroupError(error, { INCONSISTENT_GROUP_PROTOCOL: 'GROUP_ID_NOT_FOUND' })
    }
  }

  async #heartbeat(call: KafkaCall<Api>, memberId: string): Promise<ResponseOf<Api>> {
    const { groups } = this.#broker
    const { request, connection } = call
    const { groupId, memberEpoch } = request
    groups.requireCoordinator(groupId)
    const known = this.#knownMember(request)
    const ownedBefore = known === undefined ? [] : ownedPartitionKeys(known.current)
    const metadata = this.#mergeMetadata(call, known)
    const matches = metadata.pattern ? this.#matchPattern(call, metadata.pattern) : undefined
    const owned = request.topicPartitions ?? toPartitionSet(ownedBefore)
    const result = await groups.heartbeat(
      groupId,
      { memberId, memberEpoch, owned, metadata, matches },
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

  #matchPattern({ permissions }: KafkaCall<Api>, pattern: string): PatternMatches {
    const topics = this.#topicPatterns.matching(pattern, this.#broker.image.topicIds)
    const hidden = topics.filter((name) => !permissions.mayDescribe(name))
    return { topics, hidden, isMatch: this.#topicPatterns.matcher(pattern) }
  }

  /**
   * The topics that the member has subscribed to by name. After a group is loaded, `matched` is null and `named` also has the former
   * matches of the member's pattern, so those are filtered out.
   */
  #namedTopics(member: MemberState | undefined): readonly TopicName[] {
    if (member === undefined) return []
    const { metadata, patternState } = member
    if (patternState === null) return metadata.topics
    if (patternState.matched !== null) return patternState.named
    const isMatch = this.#topicPatterns.matcher(metadata.pattern!)
    return patternState.named.filter((name) => !isMatch(name))
  }

  #mergeMetadata(
    { request, clientId, connection }: KafkaCall<Api>,
    member: MemberState | undefined,
  ): MemberMetadata {
    const known = member?.metadata
    const rebalanceTimeoutMs = known?.rebalanceTimeoutMs ?? 0
    // Other invalid names are kept and match nothing. One that is too long would not fit the group's native description.
    const names = request.subscribedTopicNames?.filter(({ length }) => length <= TOPIC_NAME_MAX_CHARACTERS)
    return {
      instanceId: checkName('group.instance.id', request.instanceId) ?? known?.instanceId ?? null,
      rack: checkName('client.rack', request.rackId || null) ?? known?.rack ?? null,
      clientId: sanitizeClientLabel(clientId),
      host: connection.host,
      topics: names ?? this.#namedTopics(member),
      pattern: request.subscribedTopicRegex ?? known?.pattern ?? '',
      rebalanceTimeoutMs: request.rebalanceTimeoutMs < 0 ? rebalanceTimeoutMs : request.rebalanceTimeoutMs,
      assignor: parseAssignor(request.serverAssignor) ?? known?.assignor ?? null,
    }
  }
}

/** Whether the heartbeat is incremental. After a lost response a client resends all fields, which shows in the rebalance timeout. */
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
