// Turns what a health check saw into problems and a verdict; no I/O. The findings about partitions and consumer groups are here, and those
// about nodes in assess-brokers.ts and assess-quorum.ts.
import { groupBy } from '../../../base/collections.ts'
import { operand, plural } from '../../../base/display.ts'
import type { VltavaError } from '../../../model/errors.ts'
import { electionCommand, type OfflineCause, offlineRemedy } from '../../../model/offline-cause.ts'
import { compareSeverities, type Finding, severityOf } from '../../../model/problems.ts'
import { describeBlockingTransaction } from '../../common/records.ts'
import { brokerProblems, reportedProblems, standbyProblems, versionProblems } from './assess-brokers.ts'
import { quorumProblems } from './assess-quorum.ts'
import {
  groupRemedy,
  INCOMPATIBLE_VERSION_ADVICE,
  partitionFindings,
  sumField,
  transactionRemedy,
} from './conditions.ts'
import type { ClusterHealth, ClusterHealthStatus, ClusterNotice, ClusterProblem } from './health-report.ts'
import {
  type BlockedGroup,
  brokerHealth,
  type Observation,
  type ObservedCluster,
  type ObservedOfflinePartition,
} from './observation.ts'

/** Problems of the same severity are listed in this order. */
const AREAS: readonly ((cluster: ObservedCluster) => Iterable<Finding>)[] = [
  quorumProblems,
  brokerProblems,
  partitionProblems,
  versionProblems,
  standbyProblems,
  groupProblems,
  reportedProblems,
]

/** @param isStrict whether warnings make the cluster degraded */
export function assessHealth(observation: Observation, isStrict: boolean): ClusterHealth {
  const findings =
    'error' in observation
      ? [contactProblem(observation.error)]
      : AREAS.flatMap((area) => [...area(observation)])
  const all = listProblems(findings)
  const problems = all.filter((one): one is ClusterProblem => one.severity !== 'notice')
  const notices = all.filter((one): one is ClusterNotice => one.severity === 'notice')
  const verdict = { status: statusOf(problems[0]?.severity, isStrict), problems, notices }
  if ('error' in observation)
    return { ...verdict, clusterId: null, quorum: null, brokers: [], partitions: null, groups: null }
  const { clusterId, quorum, brokers, standbys = [], topics, groups } = observation
  return {
    ...verdict,
    clusterId,
    quorum:
      typeof quorum === 'string'
        ? null
        : { leaderId: quorum.leaderId, voters: quorum.voters, silentVoters: quorum.silentVoters },
    brokers: brokers.map(brokerHealth),
    ...(standbys.length > 0 && { standbys: standbys.map(({ status }) => status) }),
    partitions: topics && {
      total: sumField(topics.topics, 'partitions'),
      offline: sumField(topics.topics, 'offline'),
      belowMinimum: sumField(topics.topics, 'belowMinimum'),
      underReplicated: sumField(topics.topics, 'underReplicated'),
    },
    groups: groups && { total: groups.total, stalled: groups.stalled, fallingBehind: groups.fallingBehind },
  }
}

function statusOf(worst: ClusterProblem['severity'] | undefined, isStrict: boolean): ClusterHealthStatus {
  if (worst === 'warning') return isStrict ? 'degraded' : 'healthy'
  return worst ?? 'healthy'
}

/** Sorts the findings, the worst first. Several brokers may report the same one. */
function listProblems(findings: readonly Finding[]): readonly (ClusterProblem | ClusterNotice)[] {
  const all = findings.map((finding) => {
    const { code, message, advice, command, brokerId, subject } = finding
    return {
      code,
      severity: severityOf(finding),
      message,
      advice,
      command: command === undefined ? null : `vltava ${command}`,
      ...(brokerId !== undefined && { brokerId }),
      ...(subject && { subject }),
    }
  })
  return [...new Map(all.map((one) => [`${one.code} ${one.severity} ${one.message}`, one])).values()].sort(
    compareSeverities,
  )
}

function contactProblem(error: VltavaError): Finding {
  const { code, message } = error
  if (code === 'BROKER_FENCED') {
    const advice =
      'Wait until the brokers have started. They need a majority of the controllers for that. If a broker does not start, look for errors in its log, such as a file that it may not open.'
    return { code: 'broker-not-ready', severity: 'unavailable', message, advice }
  }
  if (code === 'UNSUPPORTED_VERSION') return { code: 'refused', message, advice: INCOMPATIBLE_VERSION_ADVICE }
  return error.retriable
    ? {
        code: 'unreachable',
        message,
        advice: 'Start the brokers, or correct the bootstrap addresses and the TLS options.',
      }
    : { code: 'refused', message, advice: 'Correct the credentials or the addresses.' }
}

const PARTITION_CODES = {
  offline: 'partitions-offline',
  belowMinimum: 'partitions-below-minimum',
  underReplicated: 'partitions-under-replicated',
} as const

const OFFLINE_CAUSES: Readonly<Record<OfflineCause['kind'], string>> = {
  'complete-down': '',
  'truncated-down': ' after a crash of all eligible replicas',
  electing: ' during an election',
  'some-down': ', with no complete replica and a broker down',
  'none-complete': ', with no replica that is known to be complete',
}

function* partitionProblems({ topics, quorum }: ObservedCluster): Iterable<Finding> {
  if (topics === null) {
    if (quorum === 'no leader') return
    yield {
      code: 'partitions-unchecked',
      message: 'No broker served current metadata in time, so the state of the partitions is unknown',
      advice: 'Check again, with a longer timeout if the brokers are busy.',
    }
    return
  }
  if (topics.hidesTopics) {
    yield {
      code: 'not-authorized',
      message: 'ACLs hide some topics, so their partitions were not checked',
      advice: 'Allow this user to describe all topics, including __consumer_offsets and __transaction_state.',
    }
  }
  for (const { field, words, count, ...remedy } of partitionFindings(topics.topics)) {
    if (field === 'offline' && topics.offline !== undefined) yield* offlineProblems(topics.offline)
    else yield { code: PARTITION_CODES[field], message: `${plural(count, 'partition')} ${words}`, ...remedy }
  }
}

/**
 * One finding for each cause of offline partitions. The remedy may be an unclean election. The command for all partitions is advised only
 * if they all have the same cause, because it would also elect in partitions that should wait for a broker to return.
 */
function* offlineProblems(offline: readonly ObservedOfflinePartition[]): Iterable<Finding> {
  const byCause = groupBy(offline, ({ cause }) => cause.kind)
  for (const [kind, partitions] of byCause) {
    const { topic, partition } = partitions[0]!
    const down = [...new Set(partitions.flatMap(({ cause }) => cause.down))].sort((a, b) => a - b)
    const election =
      byCause.size === 1 ? 'partition elect --all --unclean' : electionCommand(topic, partition)
    yield {
      code: 'partitions-offline',
      message: `${plural(partitions.length, 'partition')} offline${OFFLINE_CAUSES[kind]}`,
      advice: `Clients cannot read or write there. ${offlineRemedy({ kind, down }, election)}`,
      command: kind === 'none-complete' ? election : `explain ${operand(topic)}/${partition}`,
      subject: partitions.every((one) => one.topic === topic) ? { topic, partition } : undefined,
    }
  }
}

const TRANSACTIONS_NAMED_MAX = 10

const GAP_TEXTS = {
  hidden: ['ACLs hide some groups', 'Allow this user to describe all groups.'],
  truncated: ['There are too many committed offsets to check all groups', 'Check single groups by name.'],
  'no response': ['A broker did not report its groups', 'Check again when all brokers are up.'],
} as const

/**
 * Groups give warnings only: an application's fault is no reason to hold up a restart of the brokers. A *blocked* group is stalled because
 * an open transaction holds its records back. It is reported with that transaction, and not again as stalled. A *gap* is the reason why the
 * check could not see all groups.
 */
function* groupProblems({ groups }: ObservedCluster): Iterable<Finding> {
  if (groups === null) return
  yield* transactionProblems(groups.blocked)
  const blocked = new Set(groups.blocked.map(({ group }) => group))
  const kinds = [
    ['groups-stalled', 'stalled', groups.stalled.filter((group) => !blocked.has(group))],
    ['groups-falling-behind', 'falling behind', groups.fallingBehind],
  ] as const
  for (const [code, verdict, names] of kinds) {
    if (names[0] === undefined) continue
    const message = `${plural(names.length, 'group')} ${verdict}`
    yield {
      code,
      message,
      ...groupRemedy(verdict, names[0]),
      ...(names.length === 1 && { subject: { group: names[0] } }),
    }
  }
  if (groups.gap === null) return
  const [message, advice] = GAP_TEXTS[groups.gap]
  yield { code: 'groups-unchecked', message, advice }
}

function transactionProblems(blocked: readonly BlockedGroup[]): readonly Finding[] {
  const producerIds = [...new Set(blocked.map(({ producerId }) => producerId))]
  return producerIds.slice(0, TRANSACTIONS_NAMED_MAX).map((producerId) => {
    const entries = blocked.filter((one) => one.producerId === producerId)
    const first = entries[0]!
    const { size } = new Set(entries.map(({ group }) => group))
    const waiting =
      size === 1 ? `Group ${JSON.stringify(first.group)} waits` : `${plural(size, 'group')} wait`
    const message = `${waiting} for ${describeBlockingTransaction(first)} of ${first.topic}/${first.partition}`
    const { group, topic, partition, transactionalId } = first
    const subject = {
      topic,
      partition,
      ...(size === 1 && { group }),
      ...(transactionalId !== null && { transactionalId }),
    }
    return { code: 'groups-blocked', message, subject, ...transactionRemedy(transactionalId) }
  })
}
