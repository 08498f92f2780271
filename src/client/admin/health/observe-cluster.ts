// Collects the facts for one health check. The order of the steps keeps a node that just stopped or restarted from looking healthy:
//
// 1. Every broker is asked directly, because the metadata lists a dead one as alive until its session expires. A broker serves
//    metadata only after its current process has registered.
// 2. The active controller, confirmed by a majority, reports the committed metadata offset. That includes those registrations.
// 3. Fencing and ISRs are read from a broker that has applied that offset.

import { clusterMetadata } from '../../../formats/protocol/cluster-metadata.ts'
import { describeQuorum } from '../../../formats/protocol/quorum-admin.ts'
import { describePermissions } from '../../../formats/protocol/security/permissions.ts'
import { PROBLEM_SURVEY_WAIT_MAX_MS, surveyProblems } from '../../../formats/protocol/surveys/problems.ts'
import { surveyBroker } from '../../../formats/protocol/surveys/surveys.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { MetadataOffset, NodeId } from '../../../model/ids.ts'
import { LAST_AUTOMATIC_METADATA_VERSION } from '../../../model/metadata-format-changes.ts'
import type { StandbyStatus } from '../../../model/standby/standby-status.ts'
import { type Call, fetchMetadata } from '../../cluster/call.ts'
import type { BrokerView, MetadataResponse } from '../../cluster/cluster-view.ts'
import { queryBroker, unlessCallEnded } from '../admin-call.ts'
import { type QuorumDescription, toQuorumDescription } from '../quorum-admin.ts'
import type {
  BrokerContact,
  Observation,
  ObservedBroker,
  ObservedCluster,
  ObservedQuorum,
} from './observation.ts'
import { observeGroups } from './observe-groups.ts'
import { fetchStandbyStatuses, joinStandbys } from './observe-standbys.ts'
import { observeTopics } from './observe-topics.ts'

/** The timeout is divided among the steps, so that a frozen node leaves time to check the others. The bootstrap takes two. */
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
 * `call.renewed(ms)` gives each step a deadline of its own.
 * @throws VltavaError ABORTED, CLOSED
 */
export async function observeCluster(call: Call, timeoutMs: number): Promise<Observation> {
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

function silentProbe(broker: BrokerView, reason: string): Probe {
  return { broker, contact: { kind: 'silent', reason }, metadataOffset: 0, isRestricted: false }
}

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
  const topics = await observeTopics(step, { broker, isRestricted: check.isRestricted })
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
