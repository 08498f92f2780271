// Serves Kafka's classic group protocol: JoinGroup, SyncGroup, Heartbeat and LeaveGroup. Member metadata is copied, since a subarray would
// keep the whole request in memory.
import { RateLimitedLog } from '../../base/log.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { JoinRequest, MemberGeneration } from '../../core/groups/classic-group.ts'
import {
  heartbeatApi,
  joinGroupApi,
  leaveGroupApi,
  syncGroupApi,
} from '../../formats/kafka-wire/apis/groups.ts'
import type { RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { type ErrorName, VltavaError } from '../../model/errors.ts'
import { MEMBERS_PER_GROUP_MAX, PROTOCOLS_PER_MEMBER_MAX } from '../../model/limits.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { KAFKA_ERRORS, toGroupError } from '../serving/kafka-errors.ts'
import { type Policy, perRequestOn } from '../serving/policy.ts'
import {
  checkName,
  type GroupApi,
  newMemberId,
  sanitizeClientLabel,
  whenGroupLoaded,
} from './group-requests.ts'

/** Errors that need an operator. They are logged because the responses have no error message field. */
const LOGGED_ERRORS: readonly ErrorName[] = [
  'INCONSISTENT_GROUP_PROTOCOL',
  'INVALID_SESSION_TIMEOUT',
  'INVALID_REQUEST',
  'GROUP_MAX_SIZE_REACHED',
  'FENCED_INSTANCE_ID',
]

export function addClassicGroupHandlers(router: KafkaRouter, broker: BrokerNode): void {
  const warnings = new RateLimitedLog(broker.environment)
  // `whenGroupLoaded` makes a handler first wait, for a limited time, while the coordinator loads the group.
  router.handle(
    joinGroupApi,
    memberPolicy(),
    whenGroupLoaded((call) => join(call, warnings)),
  )
  router.handle(
    syncGroupApi,
    memberPolicy(),
    whenGroupLoaded((call) => sync(call, warnings)),
  )
  router.handle(heartbeatApi, memberPolicy(), heartbeat)
  router.handle(leaveGroupApi, memberPolicy(), whenGroupLoaded(leave))
}

function memberPolicy<A extends GroupApi>(): Policy<A> {
  return perRequestOn(ACTIONS.consumeInGroup, ({ groupId }) => groupId)
}

async function join(
  call: KafkaCall<typeof joinGroupApi>,
  warnings: RateLimitedLog,
): Promise<ResponseOf<typeof joinGroupApi>> {
  const { groups, environment } = call.broker
  const { request, clientId, connection } = call
  const { groupId, protocolType } = request
  const memberId = request.memberId || newMemberId(request.groupInstanceId ?? clientId, environment.random)
  try {
    // NOT_COORDINATOR takes precedence over an invalid request.
    groups.requireCoordinator(groupId)
    const joined = await groups.join(groupId, toJoinRequest(call, memberId), connection)
    return {
      generationId: joined.generation,
      protocolType,
      protocolName: joined.protocol,
      leader: joined.leaderId,
      skipAssignment: joined.skipAssignment,
      memberId,
      members: joined.members.map((member) => ({
        memberId: member.memberId,
        groupInstanceId: member.instanceId,
        metadata: member.subscription,
      })),
    }
  } catch (error) {
    logRefusal(warnings, error, call)
    const { errorCode } = toGroupError(error)
    return {
      errorCode,
      memberId: errorCode === KAFKA_ERRORS.MEMBER_ID_REQUIRED ? memberId : request.memberId,
    }
  }
}

async function sync(
  call: KafkaCall<typeof syncGroupApi>,
  warnings: RateLimitedLog,
): Promise<ResponseOf<typeof syncGroupApi>> {
  const { groupId, protocolType, protocolName, assignments } = call.request
  try {
    checkCount('assignments', assignments, MEMBERS_PER_GROUP_MAX)
    const { protocol, ...synced } = await call.broker.groups.sync(groupId, {
      ...toGeneration(call.request),
      protocolType,
      protocol: protocolName,
      assignments: new Map(
        assignments.map(({ memberId, assignment }) => [memberId, new Uint8Array(assignment)]),
      ),
    })
    return { ...synced, protocolName: protocol }
  } catch (error) {
    logRefusal(warnings, error, call)
    // Here and in `heartbeat`, the second argument replaces an error that Kafka never sends for the API, and on which Java clients fail.
    return toGroupError(error, { COORDINATOR_LOAD_IN_PROGRESS: 'REBALANCE_IN_PROGRESS' })
  }
}

async function heartbeat({
  broker,
  request,
  connection,
}: KafkaCall<typeof heartbeatApi>): Promise<ResponseOf<typeof heartbeatApi>> {
  const { groupId } = request
  try {
    const mustJoin = await broker.groups.classicHeartbeat(groupId, toGeneration(request), connection)
    return { errorCode: mustJoin ? KAFKA_ERRORS.REBALANCE_IN_PROGRESS : KAFKA_ERRORS.NONE }
  } catch (error) {
    return toGroupError(error, { COORDINATOR_LOAD_IN_PROGRESS: 'NONE' })
  }
}

async function leave({
  broker,
  request,
  version,
}: KafkaCall<typeof leaveGroupApi>): Promise<ResponseOf<typeof leaveGroupApi>> {
  const { groupId } = request
  const leaving = version >= 3 ? request.members : [{ memberId: request.memberId, groupInstanceId: null }]
  try {
    checkCount('members', leaving, MEMBERS_PER_GROUP_MAX)
    const names = leaving.map(({ memberId, groupInstanceId }) => ({
      memberId,
      instanceId: groupInstanceId,
    }))
    const outcomes = await broker.groups.removeMembers(groupId, names)
    const errors = outcomes.map((error) => (error === null ? {} : toGroupError(error)))
    return version >= 3 ? { members: leaving.map((member, i) => ({ ...member, ...errors[i] })) } : errors[0]!
  } catch (error) {
    return toGroupError(error)
  }
}

function logRefusal(
  warnings: RateLimitedLog,
  error: unknown,
  { request, clientId, connection }: KafkaCall<typeof joinGroupApi | typeof syncGroupApi>,
): void {
  if (!(error instanceof VltavaError) || !LOGGED_ERRORS.includes(error.code)) return
  const member = {
    groupId: sanitizeClientLabel(request.groupId),
    clientId: sanitizeClientLabel(clientId),
    host: connection.host,
  }
  warnings.warn('group-member-refused', { ...member, reason: error.message }, error.code)
}

function toJoinRequest(
  { request, version, clientId, connection }: KafkaCall<typeof joinGroupApi>,
  memberId: string,
): JoinRequest {
  const { sessionTimeoutMs, rebalanceTimeoutMs, protocolType, protocols } = request
  checkCount('protocols', protocols, PROTOCOLS_PER_MEMBER_MAX)
  return {
    info: {
      memberId,
      instanceId: checkName('group.instance.id', request.groupInstanceId),
      clientId: sanitizeClientLabel(clientId),
      host: connection.host,
      // Version 0 has no rebalance timeout, and brod sends -1 (kafka4beam/brod#465).
      rebalanceTimeoutMs: rebalanceTimeoutMs > 0 ? rebalanceTimeoutMs : sessionTimeoutMs,
      sessionTimeoutMs,
    },
    isMemberIdGenerated: request.memberId === '',
    supportsMemberIdRequired: version >= 4,
    canSkipAssignment: version >= 9,
    protocolType: protocolType && checkName('The protocol type', protocolType),
    protocols: protocols.map(({ name, metadata }) => ({
      name: checkName('The name of a protocol', name),
      metadata: new Uint8Array(metadata),
    })),
  }
}

function toGeneration({
  memberId,
  groupInstanceId,
  generationId,
}: RequestOf<typeof heartbeatApi>): MemberGeneration {
  return { memberId, instanceId: groupInstanceId, generation: generationId }
}

function checkCount(subject: string, { length }: readonly unknown[], max: number): void {
  if (length > max)
    throw new VltavaError('INVALID_REQUEST', `A request may name ${max} ${subject}, got ${length}.`)
}
