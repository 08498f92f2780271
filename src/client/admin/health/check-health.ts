// `cluster.health`. One check first collects facts from the nodes (`observeCluster`), and then judges them without I/O (`assessHealth`).
// With `waitMs`, it repeats the check until the cluster is healthy. A *survey* is one request for the status of many topics or groups. A
// *standby* is a node that copies the whole cluster without being a replica or a voter, and its *point* is how far a recovery on it would
// get.

import { describeQuorum, describeStandbys } from '../../../formats/protocol/cluster-admin.ts'
import { clusterMetadata } from '../../../formats/protocol/cluster-metadata.ts'
import { describePermissions } from '../../../formats/protocol/security.ts'
import {
  PROBLEM_SURVEY_WAIT_MAX_MS,
  surveyBroker,
  surveyLags,
  surveyProblems,
  surveyTopics,
} from '../../../formats/protocol/surveys.ts'
import { VltavaError } from '../../../model/errors.ts'
import { isProgressGroup } from '../../../model/group-names.ts'
import type { MetadataOffset, NodeId } from '../../../model/ids.ts'
import { PERMISSION_QUERY_RESOURCES_MAX, TOPICS_PER_REQUEST_MAX } from '../../../model/limits.ts'
import { LAST_AUTOMATIC_METADATA_VERSION } from '../../../model/metadata-format-changes.ts'
import { isAliveAmong, offlineCause } from '../../../model/offline-cause.ts'
import { type StandbyStatus, unreportedStatus } from '../../../model/standby/standby-status.ts'
import { type Call, fetchMetadata } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import type { BrokerView, MetadataResponse } from '../../cluster/cluster-view.ts'
import {
  booleanOption,
  customOption,
  integerOption,
  type OptionsInput,
  resolveOptions,
} from '../../common/options.ts'
import { findTransactionalIds } from '../../reads/open-transactions.ts'
import { queryBroker, startCall, TIMEOUT_MIN_MS, TIMEOUT_OPTIONS, unlessCallEnded } from '../admin-call.ts'
import { fetchGroups } from '../group-admin.ts'
import { queryPermissions } from '../permissions.ts'
import { type QuorumDescription, toQuorumDescription } from '../quorum-admin.ts'
import { assessHealth } from './assess-health.ts'
import type { ClusterHealth } from './health-report.ts'
import type {
  BrokerContact,
  Observation,
  ObservedBroker,
  ObservedCluster,
  ObservedGroups,
  ObservedQuorum,
  ObservedStandby,
  ObservedTopics,
} from './observation.ts'

const RECHECK_INTERVAL_MS = 500
/**
 * How long `waitMs` still applies while logins are refused or ACLs hide something. A new cluster accepts connections just before it has
 * created its first user.
 */
const REFUSAL_GRACE_MS = 3_000

export const HEALTH_TIMEOUT_RANGE_MS = { min: 500, max: 300_000 } as const
export const HEALTH_WAIT_MAX_MS = 24 * 60 * 60 * 1_000

const CLUSTER_HEALTH_OPTIONS = {
  /** The time limit of one check. A node counts as silent after a fifth of it. 500 to 300,000 ms, default 15,000. */
  timeoutMs: integerOption({ ...HEALTH_TIMEOUT_RANGE_MS, fallback: 15_000 }),
  /** How long to repeat the check until the cluster is healthy. The last check may end later. Up to a day; default 0. */
  waitMs: integerOption({ min: 0, max: HEALTH_WAIT_MAX_MS, fallback: 0 }),
  /** Whether warnings, such as stalled groups, low disk space and mixed versions, make the cluster degraded. Default false. */
  strict: booleanOption(false),
  /** Called with the result of each check after which the wait continues. */
  onWaiting: customOption<((health: ClusterHealth) => void) | null>({
    fallback: null,
    allowed: 'a function or null',
    check: (value) => value === null || typeof value === 'function',
  }),
  /** Aborts the call, which then rejects with ABORTED. */
  signal: TIMEOUT_OPTIONS.signal,
} as const

/** The options of `cluster.health`. */
export type ClusterHealthOptions = OptionsInput<typeof CLUSTER_HEALTH_OPTIONS>

export async function checkHealth(
  client: ClientContext,
  options: ClusterHealthOptions,
): Promise<ClusterHealth> {
  const method = 'cluster.health'
  const { timeoutMs, waitMs, strict, onWaiting, signal } = resolveOptions(
    CLUSTER_HEALTH_OPTIONS,
    options,
    method,
  )
  const call = startCall(client, { signal }, method)
  const { clock } = client.environment
  const waitEndMs = clock.monotonicMs() + waitMs
  let refusalEndMs = Number.POSITIVE_INFINITY
  for (;;) {
    const health = assessHealth(await observeCluster(call, timeoutMs), strict)
    const isRefused = health.problems.some(({ code }) => code === 'refused' || code === 'not-authorized')
    refusalEndMs = isRefused
      ? Math.min(refusalEndMs, clock.monotonicMs() + REFUSAL_GRACE_MS)
      : Number.POSITIVE_INFINITY
    const leftMs = Math.min(waitEndMs, refusalEndMs) - clock.monotonicMs()
    if (health.status === 'healthy' || leftMs <= 0) return health
    onWaiting?.(health)
    await call.pause(Math.min(RECHECK_INTERVAL_MS, Math.ceil(leftMs)))
  }
}

/** The timeout is divided into this many steps, so that a frozen node leaves time to check the others. The bootstrap takes two. */
const STEPS = 5
/** The part of a step that voters get to respond to the active controller. */
const VOTER_WAIT_FRACTION = 0.5

/** The result of asking one broker directly for its metadata, its stats and its problems. */
interface Probe {
  readonly broker: BrokerView
  readonly contact: BrokerContact
  /** The offset of its metadata; 0 unless it serves. */
  readonly metadataOffset: MetadataOffset
  /** Whether ACLs or token scopes apply to this client. */
  readonly isRestricted: boolean
}

interface Check {
  readonly startMs: number
  readonly stepMs: number
  readonly isRestricted: boolean
  /** The brokers that did not respond. They are reported anyway, so the check does not wait for them to respond as voters. */
  readonly silentBrokers: readonly NodeId[]
}

interface QuorumRead {
  readonly quorum: ObservedCluster['quorum']
  /** A broker that is in contact with the active controller; null if there is none. */
  readonly source: Probe | null
  readonly committedOffset: MetadataOffset
}

/**
 * Collects the facts for one health check. `call.renewed(ms)` gives each step a deadline of its own. The order of the steps keeps a node
 * that just stopped or restarted from looking healthy:
 * 1. Every broker is asked directly, because the metadata lists a dead one as alive until its session expires. A broker serves metadata
 *    only after its current process has registered.
 * 2. The active controller, confirmed by a majority, reports the committed metadata offset. That includes those registrations.
 * 3. Fencing and ISRs are read from a broker that has applied that offset.
 * @throws VltavaError ABORTED, CLOSED
 */
async function observeCluster(call: Call, timeoutMs: number): Promise<Observation> {
  const { environment } = call.context
  const startMs = environment.clock.monotonicMs()
  const stepMs = Math.ceil(timeoutMs / STEPS)
  const first = await fetchMetadata(call.renewed(2 * stepMs), []).catch(unlessCallEnded)
  if (first instanceof VltavaError) return { error: first }
  const probing = call.renewed(stepMs)
  // A standby beyond a cut link would make each check of a rolling restart wait for a timeout.
  const isSkipped = ({ isStandby, fenced }: BrokerView): boolean =>
    isStandby === true && fenced && first.controllerId !== null
  const allProbes = await Promise.all(
    first.brokers.map(async (broker) =>
      isSkipped(broker) ? silentProbe(broker, 'It is fenced.') : await probe(probing, broker),
    ),
  )
  // If only the bootstrap address responds, nothing is known about the quorum.
  const reasons = allProbes.flatMap(({ contact }) => (contact.kind === 'silent' ? contact.reason : []))
  if (reasons.length > 0 && reasons.length === allProbes.length) {
    const detail = `No broker responds at the address of its advertised.url or advertised.listeners. Broker ${first.brokers[0]!.brokerId}: ${reasons[0]}`
    return { error: new VltavaError('CONNECTION_FAILED', detail) }
  }
  const probes = allProbes.filter(({ broker }) => !broker.isStandby)
  const serving = probes.filter(({ contact }) => contact.kind === 'serving')
  const isRestricted = serving.some((one) => one.isRestricted)
  const silentBrokers = probes.flatMap(({ broker, contact }) =>
    contact.kind === 'silent' ? broker.brokerId : [],
  )
  // Whether every unfenced broker serves, so that the groups of all coordinators can be seen.
  const isComplete = probes.every(({ broker, contact }) => broker.fenced || contact.kind === 'serving')
  const [groups, { quorum, current, topics }, statuses] = await Promise.all([
    observeGroups(call.renewed(stepMs), {
      brokers: serving.map(({ broker }) => broker),
      isComplete,
      isRestricted,
    }),
    observeMetadata(call, serving, { startMs, stepMs, isRestricted, silentBrokers }),
    observeStandbys(call.renewed(stepMs), allProbes),
  ])
  const registered = (current ?? first).brokers
  const brokers = withContacts(
    registered.filter(({ isStandby }) => !isStandby),
    allProbes,
  )
  const standbys = joinStandbys(
    statuses,
    withContacts(
      registered.filter(({ isStandby }) => isStandby),
      allProbes,
    ),
  )
  return { clusterId: first.clusterId, brokers, standbys, quorum, topics, groups }
}

function withContacts(brokers: readonly BrokerView[], probes: readonly Probe[]): readonly ObservedBroker[] {
  const contacts = new Map(probes.map(({ broker, contact }) => [broker.brokerId, contact]))
  return brokers
    .map(({ brokerId, url, fenced, rack }) => ({
      ...{ brokerId, url, fenced, rack },
      // A broker without a probe registered during this check.
      contact: contacts.get(brokerId) ?? { kind: 'starting' as const },
    }))
    .toSorted((a, b) => a.brokerId - b.brokerId)
}

function silentProbe(broker: BrokerView, reason: string): Probe {
  return { broker, contact: { kind: 'silent', reason }, metadataOffset: 0, isRestricted: false }
}

/**
 * The contact is `starting` if the broker responds with BROKER_FENCED, and `silent` after any other failure. If only the survey of its
 * problems fails, it is still `serving`.
 */
async function probe(call: Call, broker: BrokerView): Promise<Probe> {
  const failed = ({ code, message }: VltavaError): Probe => ({
    ...silentProbe(broker, message),
    ...(code === 'BROKER_FENCED' && { contact: { kind: 'starting' } }),
    ...(code === 'UNSUPPORTED_VERSION' && {
      contact: { kind: 'silent', reason: message, isIncompatible: true },
    }),
  })
  const [metadata, permissions] = await Promise.all([
    queryBroker(call, broker, clusterMetadata, { topics: [] }),
    queryBroker(call, broker, describePermissions, { topics: [], groups: [] }),
  ])
  if (metadata instanceof VltavaError) return failed(metadata)
  if (permissions instanceof VltavaError) return failed(permissions)
  const waitMs = Math.min(Math.floor(call.remainingMs / 2), PROBLEM_SURVEY_WAIT_MAX_MS)
  // Skip the request without permission: each denial would add a line to the audit log.
  const [stats, report] = !permissions.cluster.includes('describe')
    ? (['denied', undefined] as const)
    : await Promise.all([
        queryBroker(call, broker, surveyBroker, {}),
        queryBroker(call, broker, surveyProblems, { waitMs, isRelayed: false }),
      ])
  if (stats instanceof VltavaError) return failed(stats)
  return {
    broker,
    contact: {
      kind: 'serving',
      hasController: metadata.controllerId !== null,
      stats,
      problems: report instanceof VltavaError ? 'no response' : report?.problems,
    },
    metadataOffset: metadata.metadataOffset,
    isRestricted: permissions.isEnforced,
  }
}

/** Steps 2 and 3. `current` and `topics` are null if no broker is known to have the committed metadata. */
async function observeMetadata(
  call: Call,
  serving: readonly Probe[],
  check: Check,
): Promise<Pick<ObservedCluster, 'quorum' | 'topics'> & { readonly current: MetadataResponse | null }> {
  const { quorum, source, committedOffset } = await readQuorum(call, serving, check)
  if (source === null) return { quorum, current: null, topics: null }
  const { broker } = source
  const step = call.renewed(check.stepMs)
  const offsetMin = Math.max(committedOffset, ...serving.map(({ metadataOffset }) => metadataOffset))
  let current: MetadataResponse | null = null
  await step.pollUntilTrue(async () => {
    const read = await queryBroker(step, broker, clusterMetadata, { topics: [] })
    if (!(read instanceof VltavaError) && read.metadataOffset >= offsetMin) current = read
    return current !== null
  })
  call.abort.throwIfAborted()
  if (current === null) return { quorum, current, topics: null }
  // The next check then does not take its list of brokers from one that lags.
  call.view.observeMetadataOffset(offsetMin)
  const topics = await observeTopics(step, broker, check.isRestricted)
  return { quorum, current, topics }
}

/**
 * Step 2. It asks again until every voter has responded to the active controller, apart from the silent brokers, or the wait for voters is
 * over.
 */
async function readQuorum(
  call: Call,
  serving: readonly Probe[],
  { startMs, stepMs, silentBrokers }: Check,
): Promise<QuorumRead> {
  const { environment } = call.context
  const noLeader = { quorum: 'no leader', source: null, committedOffset: 0 } as const
  const connected = serving.filter(({ contact }) => contact.kind === 'serving' && contact.hasController)
  if (connected[0] === undefined) return noLeader
  if (serving.some(({ contact }) => contact.kind === 'serving' && contact.stats === 'denied'))
    return { quorum: 'denied', source: connected[0], committedOffset: 0 }
  const step = call.renewed(stepMs)
  const readVia = async (source: Probe): Promise<QuorumRead & { readonly quorum: ObservedQuorum }> => {
    const elapsedMs = environment.clock.monotonicMs() - startMs
    const read = await queryBroker(step, source.broker, describeQuorum, {})
    if (read instanceof VltavaError) throw read
    return {
      quorum: observedQuorum(toQuorumDescription(read), elapsedMs),
      source,
      committedOffset: read.committedOffset,
    }
  }
  let latest: QuorumRead = noLeader
  let voterWait: Call | null = null
  await step.pollUntilTrue(async () => {
    // Ask through several brokers, because one may have lost the controller without having noticed yet.
    const sources = latest.source === null ? connected : [latest.source]
    const read = await Promise.any(sources.map(readVia)).catch(() => null)
    if (read === null) return false
    latest = read
    voterWait ??= call.renewed(stepMs * VOTER_WAIT_FRACTION)
    const isSettled = read.quorum.silentVoters.every((id) => silentBrokers.includes(id))
    return isSettled || voterWait.isExpired
  })
  call.abort.throwIfAborted()
  return latest
}

/** @param elapsedMs the time from the start of the check to the request; a voter counts only if it has responded since that start */
function observedQuorum(description: QuorumDescription, elapsedMs: number): ObservedQuorum {
  const { leaderId, members, heldBackBy, isFinalized = true, nonVoters = [] } = description
  const voters = members.filter(({ isVoter }) => isVoter)
  const silent = voters.filter(
    ({ silentMs, isCaughtUp }) => !isCaughtUp || (silentMs ?? Infinity) > elapsedMs,
  )
  return {
    leaderId,
    voters: voters.map(({ nodeId }) => nodeId),
    silentVoters: silent.map(({ nodeId }) => nodeId),
    olderNodes: heldBackBy,
    isFinalized,
    awaitsMigration: description.metadataVersion < LAST_AUTOMATIC_METADATA_VERSION,
    nonVoters,
    learners: members.filter(({ isVoter }) => !isVoter).map(({ nodeId }) => nodeId),
  }
}

/** Returns null if the broker fails. The whole metadata is fetched only where the survey may omit topics. */
async function observeTopics(
  call: Call,
  broker: BrokerView,
  isRestricted: boolean,
): Promise<ObservedTopics | null> {
  // The survey counts each topic's unhealthy partitions. ACLs may hide topics from it (`isRestricted`).
  const survey = await queryBroker(call, broker, surveyTopics, { knownOffset: null })
  if (survey instanceof VltavaError) return null
  // The survey leaves out its topics only for a request with a `knownOffset`.
  const surveyed = survey.topics ?? []
  if (!isRestricted) {
    const names = surveyed.filter(({ offline }) => offline > 0).map(({ name }) => name)
    if (names.length === 0) return { topics: surveyed, hidesTopics: false }
    const topics = names.length > TOPICS_PER_REQUEST_MAX ? null : names
    const details = await queryBroker(call, broker, clusterMetadata, { topics })
    const offline = details instanceof VltavaError ? undefined : offlinePartitions(details)
    return { topics: surveyed, hidesTopics: false, offline }
  }
  const metadata = await queryBroker(call, broker, clusterMetadata, { topics: null })
  if (metadata instanceof VltavaError) return null
  return { topics: surveyed, hidesTopics: metadata.hidesTopics, offline: offlinePartitions(metadata) }
}

function offlinePartitions({ topics, brokers }: MetadataResponse): ObservedTopics['offline'] {
  const isAlive = isAliveAmong(brokers)
  const found = topics.flatMap(({ name, partitions }) =>
    partitions
      .filter(({ leader }) => leader === null)
      .map((state) => ({ topic: name, partition: state.partition, cause: offlineCause(state, isAlive) })),
  )
  return found.length === 0 ? undefined : found
}

interface GroupCheck {
  readonly brokers: readonly BrokerView[]
  /** Whether `brokers` has every broker that may coordinate groups. */
  readonly isComplete: boolean
  /** Whether ACLs or token scopes apply to this client, so that the brokers may hide groups from it. */
  readonly isRestricted: boolean
}

/** Returns null if no broker serves. */
async function observeGroups(call: Call, check: GroupCheck): Promise<ObservedGroups | null> {
  const { brokers, isComplete, isRestricted } = check
  if (brokers.length === 0) return null
  const results = await Promise.all(brokers.map((broker) => queryBroker(call, broker, surveyLags, {})))
  const surveys = results.flatMap((one) => (one instanceof VltavaError ? [] : [one]))
  // Two brokers may report the same group while its coordinator changes.
  const byName = new Map(
    surveys.flatMap(({ groups }) => groups.map((group) => [group.groupId, group] as const)),
  )
  // A progress group only stores how far the replay of dead letters has come, so its lag is not that of a consumer.
  const groups = [...byName.values()].filter(({ groupId }) => !isProgressGroup(groupId))
  const names = (some: typeof groups): readonly string[] => some.map(({ groupId }) => groupId).sort()
  // The gap is the reason why the result may lack some groups. It stays null if all groups were seen.
  let gap: ObservedGroups['gap'] = null
  if (!isComplete || surveys.length < results.length) gap = 'no response'
  else if (surveys.some(({ isTruncated }) => isTruncated)) gap = 'truncated'
  else if (isRestricted) gap = await findHiddenGroups(call, new Set(byName.keys()))
  const blocked = groups
    .flatMap(({ groupId: group, topics }) =>
      topics.flatMap(({ topic, stalledBy }) => (stalledBy === null ? [] : [{ ...stalledBy, group, topic }])),
    )
    .sort((a, b) => b.ageMs - a.ageMs)
  const ids = await findTransactionalIds(call, blocked)
  return {
    blocked: blocked.map((one, i) => ({ ...one, transactionalId: ids[i] ?? null })),
    total: groups.length,
    stalled: names(groups.filter(({ verdict }) => verdict === 'stalled')),
    fallingBehind: names(groups.filter(({ isFallingBehind }) => isFallingBehind)),
    gap,
  }
}

/**
 * Finds out whether ACLs hide groups from the lag survey. The survey omits them silently, but `describe` on the cluster lists their names.
 */
async function findHiddenGroups(call: Call, surveyed: ReadonlySet<string>): Promise<ObservedGroups['gap']> {
  const nextRequest = (): Call => call.renewed(Math.max(TIMEOUT_MIN_MS, call.remainingMs))
  try {
    const listed = await fetchGroups(nextRequest())
    const missing = listed.map(({ group }) => group).filter((group) => !surveyed.has(group))
    const groups = missing.slice(0, PERMISSION_QUERY_RESOURCES_MAX)
    const allowed = await queryPermissions(nextRequest(), { topics: [], groups })
    const isAllowed = [allowed.cluster, ...allowed.groups.values()].every((ops) => ops.includes('describe'))
    return isAllowed ? null : 'hidden'
  } catch (thrown) {
    return unlessCallEnded(thrown).code.endsWith('AUTHORIZATION_FAILED') ? 'hidden' : 'no response'
  }
}

/** Asks a broker that has contact with the controller, or else a standby: without a controller, only the standby knows its own point. */
async function observeStandbys(call: Call, probes: readonly Probe[]): Promise<readonly StandbyStatus[]> {
  const sources = probes.flatMap(({ broker, contact }) =>
    contact.kind === 'serving' && contact.stats !== 'denied' ? { ...contact, broker } : [],
  )
  const source =
    sources.find(({ broker, hasController }) => hasController && !broker.isStandby) ??
    sources.find(({ broker }) => broker.isStandby)
  return source === undefined ? [] : await fetchStandbyStatuses(call, source.broker)
}

/**
 * Asks a broker for the statuses, which standbys report to the active controller in their heartbeats. It repeats the request while a
 * running standby has no report, because a newly elected controller has not had that standby's heartbeat yet. If a request fails, it
 * returns the previous response, or an empty list.
 */
async function fetchStandbyStatuses(call: Call, broker: BrokerView): Promise<readonly StandbyStatus[]> {
  let statuses: readonly StandbyStatus[] = []
  await call.pollUntilTrue(async () => {
    const read = await queryBroker(call, broker, describeStandbys, {})
    if (read instanceof VltavaError) return true
    statuses = read.standbys
    return statuses.every(({ state, reportAgeMs }) => state !== 'running' || reportAgeMs !== null)
  })
  call.abort.throwIfAborted()
  return statuses
}

/** A registered standby without a status is listed with an unknown age, so that a failed request cannot hide it. */
function joinStandbys(
  statuses: readonly StandbyStatus[],
  registered: readonly ObservedBroker[],
): readonly ObservedStandby[] {
  const unknown = registered
    .filter(({ brokerId }) => !statuses.some(({ nodeId }) => nodeId === brokerId))
    .map(({ brokerId, fenced }) => unreportedStatus(brokerId, fenced ? 'silent' : 'running'))
  return [...statuses, ...unknown]
    .toSorted((a, b) => a.nodeId - b.nodeId)
    .map((status) => ({
      status,
      broker: registered.find(({ brokerId }) => brokerId === status.nodeId) ?? null,
    }))
}
