// ConsumerGroupHeartbeat (KIP-848). Both of its messages leave out what has not changed, and the coordinator deals in whole ones.
import type { BrokerFlows } from '../../broker/broker-flows.ts'
import { AWAY_EPOCH, type Profile } from '../../groups/group-records.ts'
import type { HeartbeatAnswer, MemberState } from '../../groups/membership.ts'
import { byTopic, keysOf } from '../../groups/partition-sets.ts'
import { heldKeys } from '../../groups/reconcile.ts'
import type { consumerGroupHeartbeatApi } from '../../kafka-wire/apis/consumer-groups.ts'
import type { RequestOf, ResponseOf } from '../../kafka-wire/codec/api.ts'
import { VltavaError } from '../../model/errors.ts'
import { ASSIGNORS, type AssignorName } from '../../model/group-names.ts'
import type { KafkaCall } from '../serving/call.ts'
import { groupErrorOf } from './group-errors.ts'
import { checkName, labelOf, newMemberId } from './member-names.ts'
import { TopicPatterns } from './topic-patterns.ts'

type Api = typeof consumerGroupHeartbeatApi

/** Nothing can be pushed to these members, so one that waits for partitions asks this often. */
const WAITING_INTERVAL_MS = 250

export class ConsumerHeartbeats {
  readonly #broker: BrokerFlows
  readonly #patterns = new TopicPatterns()

  constructor(broker: BrokerFlows) {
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
        await groups.leave(groupId, { memberId, willReturn: memberEpoch === AWAY_EPOCH })
        return { memberId, memberEpoch }
      }
      if (request.subscribedTopicRegex || this.#known(request)?.profile.pattern) await this.#patterns.load()
      return await this.#beat(call, memberId)
    } catch (error) {
      return groupErrorOf(error, {
        INCONSISTENT_GROUP_PROTOCOL: 'GROUP_ID_NOT_FOUND',
        INVALID_TOPIC: 'INVALID_REQUEST',
      })
    }
  }

  async #beat(call: KafkaCall<Api>, memberId: string): Promise<ResponseOf<Api>> {
    const { groups } = this.#broker
    const { request, connection } = call
    const { groupId, memberEpoch } = request
    groups.requireCoordinator(groupId)
    const { profile: told, holding } = this.#known(request) ?? {}
    const held = holding === undefined ? [] : heldKeys(holding)
    const owned = request.topicPartitions ?? byTopic(held)
    const answer = await groups.heartbeat(
      groupId,
      { memberId, memberEpoch, owned, profile: this.#profileOf(call, told) },
      connection,
    )
    const assigned = keysOf(answer.assignment)
    const isKnown =
      isRoutine(request, answer) && held.length === assigned.size && held.every((key) => assigned.has(key))
    const { nextHeartbeatMs } = groups
    const isSettled = groups.isReconciled(groupId, memberId)
    return {
      memberId,
      memberEpoch: answer.memberEpoch,
      heartbeatIntervalMs: isSettled ? nextHeartbeatMs : Math.min(nextHeartbeatMs, WAITING_INTERVAL_MS),
      assignment: isKnown ? null : { topicPartitions: answer.assignment },
    }
  }

  /** A member that joins inherits nothing. */
  #known({ groupId, memberId, memberEpoch }: RequestOf<Api>): MemberState | undefined {
    return memberEpoch === 0 ? undefined : this.#broker.groups.findMember(groupId, memberId)
  }

  #profileOf({ request, clientId, connection, rights }: KafkaCall<Api>, told: Profile | undefined): Profile {
    const { pattern: toldPattern = '', topics = [], rebalanceTimeoutMs = 0 } = told ?? {}
    const pattern = request.subscribedTopicRegex ?? toldPattern
    const names = request.subscribedTopicNames ?? this.#patterns.others(toldPattern, topics)
    const matches = [...this.#patterns.matching(pattern, this.#broker.image.topicIds)]
    return {
      instanceId: checkName('group.instance.id', request.instanceId) ?? told?.instanceId ?? null,
      rack: checkName('client.rack', request.rackId || null) ?? told?.rack ?? null,
      clientId: labelOf(clientId),
      host: connection.host,
      topics: [...names, ...matches.filter((name) => rights?.may('describe', 'topic', name) ?? true)],
      pattern,
      rebalanceTimeoutMs: request.rebalanceTimeoutMs < 0 ? rebalanceTimeoutMs : request.rebalanceTimeoutMs,
      assignor: assignorNamed(request.serverAssignor) ?? told?.assignor ?? null,
    }
  }
}

/** A client that lost an answer sends all fields again, also its rebalance timeout. */
function isRoutine(request: RequestOf<Api>, answer: HeartbeatAnswer): boolean {
  return request.rebalanceTimeoutMs < 0 && request.memberEpoch === answer.memberEpoch
}

function checkRequest(request: RequestOf<Api>): void {
  const { memberEpoch, rebalanceTimeoutMs, subscribedTopicNames, subscribedTopicRegex } = request
  if (memberEpoch < AWAY_EPOCH)
    throw new VltavaError('INVALID_REQUEST', `A member epoch is ${AWAY_EPOCH} or more, got ${memberEpoch}.`)
  if (
    memberEpoch === 0 &&
    (rebalanceTimeoutMs < 0 || (subscribedTopicNames ?? subscribedTopicRegex) === null)
  )
    throw new VltavaError(
      'INVALID_REQUEST',
      'A member that joins must send its rebalance timeout, and its topics or a pattern.',
    )
}

function assignorNamed(name: string | null): AssignorName | null {
  const found = name === null ? null : ASSIGNORS.find((known) => known === name)
  if (found !== undefined) return found
  throw new VltavaError(
    'UNSUPPORTED_ASSIGNOR',
    `group.remote.assignor must be ${ASSIGNORS.join(' or ')}, got "${labelOf(name!)}".`,
  )
}
