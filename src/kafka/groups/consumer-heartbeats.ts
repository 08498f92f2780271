// Serves Kafka's ConsumerGroupHeartbeat (KIP-848). Its request and response omit the fields that have not changed, whereas the group
// coordinator works with complete ones. So the handler fills in the request from the member's stored state, and leaves an unchanged
// assignment out of the response.

import { toKeys, toPartitionSet } from '../../core/groups/context.ts'
import { type MemberMetadata, STATIC_LEAVE_EPOCH } from '../../core/groups/group-records.ts'
import { type HeartbeatResult, type MemberState, ownedPartitionKeys } from '../../core/groups/membership.ts'
import type { PatternMatches } from '../../core/groups/subscriptions.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import { consumerGroupHeartbeatApi } from '../../formats/kafka-wire/apis/consumer-groups.ts'
import type { RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { VltavaError } from '../../model/errors.ts'
import { ASSIGNORS, type AssignorName } from '../../model/group-names.ts'
import type { TopicName } from '../../model/ids.ts'
import { TOPIC_NAME_MAX_CHARACTERS, TOPIC_PATTERNS_CACHED_MAX } from '../../model/limits.ts'
import { isCoordinatorTopic } from '../../model/topic-name.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { toGroupError } from '../serving/kafka-errors.ts'
import { compileRegex, loadRegexEngine, type Regex, type RegexEngine } from '../serving/regex.ts'
import {
  checkName,
  heartbeatPolicy,
  newMemberId,
  sanitizeClientLabel,
  whenGroupLoaded,
} from './group-requests.ts'

type Api = typeof consumerGroupHeartbeatApi

/** The broker cannot push assignments to Kafka clients, so they heartbeat at this interval until reconciled. */
const RECONCILING_HEARTBEAT_MS = 250

export function addConsumerHeartbeatHandler(router: KafkaRouter): void {
  const patterns = new TopicPatterns()
  // The handler itself filters the topics that a subscription pattern matches.
  router.handle(
    consumerGroupHeartbeatApi,
    heartbeatPolicy(),
    whenGroupLoaded((call) => handleHeartbeat(call, patterns)),
  )
}

async function handleHeartbeat(call: KafkaCall<Api>, patterns: TopicPatterns): Promise<ResponseOf<Api>> {
  const { request, clientId } = call
  const { groups, environment } = call.broker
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
    if (request.subscribedTopicRegex || knownMember(call)?.metadata.pattern) await patterns.loadRegexEngine()
    return await heartbeat(call, patterns, memberId)
  } catch (error) {
    return toGroupError(error, { INCONSISTENT_GROUP_PROTOCOL: 'GROUP_ID_NOT_FOUND' })
  }
}

async function heartbeat(
  call: KafkaCall<Api>,
  patterns: TopicPatterns,
  memberId: string,
): Promise<ResponseOf<Api>> {
  const { groups } = call.broker
  const { request, connection } = call
  const { groupId, memberEpoch } = request
  groups.requireCoordinator(groupId)
  const known = knownMember(call)
  const ownedBefore = known === undefined ? [] : ownedPartitionKeys(known.current)
  const metadata = mergeMetadata(call, patterns, known)
  const matches = metadata.pattern ? matchPattern(call, patterns, metadata.pattern) : undefined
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
function knownMember({ broker, request }: KafkaCall<Api>): MemberState | undefined {
  return request.memberEpoch === 0 ? undefined : broker.groups.findMember(request.groupId, request.memberId)
}

function matchPattern(
  { broker, permissions }: KafkaCall<Api>,
  patterns: TopicPatterns,
  pattern: string,
): PatternMatches {
  const topics = patterns.matching(pattern, broker.image.topicIds)
  const hidden = topics.filter((name) => !permissions.mayDescribe(name))
  return { topics, hidden, isMatch: patterns.matcher(pattern) }
}

/**
 * The topics that the member has subscribed to by name. `patternState` is null for a member without a pattern. After a group is loaded,
 * `matched` is null and `named` also has the former matches of the member's pattern, so those are filtered out.
 */
function namedTopics(patterns: TopicPatterns, member: MemberState | undefined): readonly TopicName[] {
  if (member === undefined) return []
  const { metadata, patternState } = member
  if (patternState === null) return metadata.topics
  if (patternState.matched !== null) return patternState.named
  const isMatch = patterns.matcher(metadata.pattern!)
  return patternState.named.filter((name) => !isMatch(name))
}

function mergeMetadata(
  { request, clientId, connection }: KafkaCall<Api>,
  patterns: TopicPatterns,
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
    topics: names ?? namedTopics(patterns, member),
    pattern: request.subscribedTopicRegex ?? known?.pattern ?? '',
    rebalanceTimeoutMs: request.rebalanceTimeoutMs < 0 ? rebalanceTimeoutMs : request.rebalanceTimeoutMs,
    assignor: parseAssignor(request.serverAssignor) ?? known?.assignor ?? null,
  }
}

/**
 * Whether the heartbeat is incremental and the member's epoch stays the same. After a lost response a client resends all fields, which
 * shows in the rebalance timeout: it is -1 otherwise.
 */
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
  const lacksSubscription = (subscribedTopicNames ?? subscribedTopicRegex) === null
  if (memberEpoch === 0 && (rebalanceTimeoutMs < 0 || lacksSubscription))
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

type TopicIdsByName = ClusterImage['topicIds']

interface CachedTopicRegex {
  readonly program: Regex
  testedTopics: TopicIdsByName
  matches: ReadonlySet<TopicName>
  sortedMatches: readonly TopicName[]
}

/**
 * Resolves the regular expressions with which consumers subscribe to topics, and caches their matches. Call `loadRegexEngine` first. An
 * invalid expression throws INVALID_REGULAR_EXPRESSION.
 */
export class TopicPatterns {
  /** LRU cache, most recently used last. */
  readonly #cache = new Map<string, CachedTopicRegex>()
  #regexEngine: RegexEngine | null = null

  async loadRegexEngine(): Promise<void> {
    this.#regexEngine ??= await loadRegexEngine()
  }

  /** The matches, sorted. Each topic is tested once, however many members and groups have the regex. */
  matching(regex: string, topics: TopicIdsByName): readonly TopicName[] {
    const pattern = this.#getOrCompile(regex)
    const { program, testedTopics, matches } = pattern
    if (testedTopics === topics) return pattern.sortedMatches
    pattern.matches = new Set(
      [...topics.keys()].filter((name) =>
        testedTopics.has(name) ? matches.has(name) : isMatch(program, name),
      ),
    )
    pattern.sortedMatches = [...pattern.matches].sort()
    pattern.testedTopics = topics
    // Frees the DFA state cache, which can take megabytes.
    program.reset()
    return pattern.sortedMatches
  }

  /** Also tests names of topics that do not exist. */
  matcher(regex: string): (name: TopicName) => boolean {
    const { program, matches } = this.#getOrCompile(regex)
    return (name) => matches.has(name) || isMatch(program, name)
  }

  #getOrCompile(regex: string): CachedTopicRegex {
    const pattern: CachedTopicRegex = this.#cache.get(regex) ?? {
      program: compileRegex(this.#regexEngine!, regex, 'topics'),
      testedTopics: new Map(),
      matches: new Set(),
      sortedMatches: [],
    }
    this.#cache.delete(regex)
    if (this.#cache.size >= TOPIC_PATTERNS_CACHED_MAX) this.#cache.delete(this.#cache.keys().next().value!)
    this.#cache.set(regex, pattern)
    return pattern
  }
}

function isMatch(program: Regex, name: TopicName): boolean {
  return !isCoordinatorTopic(name) && program.testExact(name)
}
