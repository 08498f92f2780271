// Turns what a health check saw into problems and a verdict. No I/O.

import { plural } from '../../../base/number-text.ts'
import { printableLine } from '../../../base/printable.ts'
import type { VltavaError } from '../../../model/errors.ts'
import { describeBlockingTransaction } from '../../common/blocking-transaction.ts'
import type { BrokerStats } from '../cluster-summary-admin.ts'
import {
  DISK_SPACE_ADVICE,
  groupRemedy,
  NO_CONTROLLER_ADVICE,
  OFFLINE_LOGS_ADVICE,
  partitionFindings,
  SILENT_VOTER_ADVICE,
  stuckQueueRemedy,
  sumField,
  transactionRemedy,
} from './conditions.ts'
import type {
  BrokerHealth,
  ClusterHealth,
  ClusterHealthStatus,
  ClusterProblem,
  ClusterProblemCode,
} from './health-report.ts'
import type { BlockedGroup, Observation, ObservedBroker, ObservedCluster } from './observation.ts'

type Severity = ClusterProblem['severity']

/** Worst first. A fault that was seen outranks what could not be seen. */
const SEVERITIES: readonly Severity[] = ['unavailable', 'degraded', 'unknown', 'warning']

const TRANSACTIONS_NAMED_MAX = 10

const PARTITION_PROBLEMS = {
  offline: ['partitions-offline', 'unavailable'],
  belowMinimum: ['partitions-below-minimum', 'unavailable'],
  underReplicated: ['partitions-under-replicated', 'degraded'],
} as const

const GAP_TEXTS = {
  hidden: ['ACLs hide some groups', 'Allow this user to describe all groups.'],
  truncated: ['There are too many committed offsets to check all groups', 'Check single groups by name.'],
  'no response': ['A broker did not report its groups', 'Check again when all brokers are up.'],
} as const

/** @param isStrict whether warnings make the cluster degraded */
export function assessHealth(observation: Observation, isStrict: boolean): ClusterHealth {
  const problems = (
    'error' in observation ? [contactProblem(observation.error)] : clusterProblems(observation)
  ).toSorted((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity))
  const verdict = { status: statusOf(problems[0]?.severity, isStrict), problems }
  if ('error' in observation)
    return { ...verdict, clusterId: null, quorum: null, brokers: [], partitions: null, groups: null }
  const { clusterId, quorum, brokers, topics, groups } = observation
  return {
    ...verdict,
    clusterId,
    quorum:
      typeof quorum === 'string'
        ? null
        : { leaderId: quorum.leaderId, voters: quorum.voters, silentVoters: quorum.silentVoters },
    brokers: brokers.map(brokerHealth),
    partitions: topics && {
      total: sumField(topics.topics, 'partitions'),
      offline: sumField(topics.topics, 'offline'),
      belowMinimum: sumField(topics.topics, 'belowMinimum'),
      underReplicated: sumField(topics.topics, 'underReplicated'),
    },
    groups: groups && { total: groups.total, stalled: groups.stalled, fallingBehind: groups.fallingBehind },
  }
}

function statusOf(worst: Severity | undefined, isStrict: boolean): ClusterHealthStatus {
  if (worst === 'warning') return isStrict ? 'degraded' : 'healthy'
  return worst ?? 'healthy'
}

function problem(
  code: ClusterProblemCode,
  severity: Severity,
  { message, advice, command }: { message: string; advice: string; command?: string },
): ClusterProblem {
  return { code, severity, message, advice, command: command === undefined ? null : `vltava ${command}` }
}

function contactProblem(error: VltavaError): ClusterProblem {
  const { code, message } = error
  if (code === 'BROKER_FENCED') {
    const advice = 'Wait until the brokers have started. They need a majority of the controllers for that.'
    return problem('broker-not-ready', 'unavailable', { message, advice })
  }
  return error.retriable
    ? problem('unreachable', 'unknown', {
        message,
        advice: 'Start the brokers, or correct the bootstrap addresses and the TLS options.',
      })
    : problem('refused', 'unknown', { message, advice: 'Correct the credentials or the addresses.' })
}

function clusterProblems(cluster: ObservedCluster): readonly ClusterProblem[] {
  return [
    ...quorumProblems(cluster),
    ...cluster.brokers.flatMap((broker) => [...stateProblems(broker, cluster), ...diskProblems(broker)]),
    ...partitionProblems(cluster),
    ...versionProblems(cluster),
    ...groupProblems(cluster),
    ...queueProblems(cluster),
  ]
}

function* quorumProblems({ quorum, brokers }: ObservedCluster): Iterable<ClusterProblem> {
  if (
    quorum === 'denied' ||
    brokers.some(({ contact }) => 'stats' in contact && contact.stats === 'denied')
  ) {
    yield problem('not-authorized', 'unknown', {
      message: 'ACLs hide the quorum, the disks and the versions',
      advice: 'Allow this user to describe the cluster, all topics and all groups.',
    })
  }
  if (quorum === 'no leader') {
    yield problem('no-controller', 'unavailable', {
      message: 'No controller is active, so the state of the partitions is unknown',
      advice: NO_CONTROLLER_ADVICE,
    })
  }
  if (typeof quorum === 'string') return
  const reported = new Set(brokers.filter((one) => brokerState(one) !== 'up').map(({ brokerId }) => brokerId))
  for (const nodeId of quorum.silentVoters.filter((id) => !reported.has(id))) {
    yield problem('voter-silent', 'degraded', {
      message: `Controller ${nodeId} does not respond to the active controller, or lags behind it`,
      advice: SILENT_VOTER_ADVICE,
      command: 'quorum describe',
    })
  }
}

function statsOf({ contact }: ObservedBroker): BrokerStats | null {
  return contact.kind === 'serving' && typeof contact.stats !== 'string' ? contact.stats : null
}

function brokerState(broker: ObservedBroker): BrokerHealth['state'] {
  const { contact, fenced } = broker
  if (contact.kind === 'silent') return fenced ? 'down' : 'unreachable'
  if (contact.kind === 'starting') return 'starting'
  if (statsOf(broker)?.isStopping) return 'stopping'
  if (!contact.hasController) return 'cut off'
  return fenced ? 'starting' : 'up'
}

function brokerHealth(broker: ObservedBroker): BrokerHealth {
  const { software = null, diskBytes = null, diskFreeBytes = null } = statsOf(broker) ?? {}
  return {
    id: broker.brokerId,
    url: broker.url,
    state: brokerState(broker),
    software,
    diskBytes,
    diskFreeBytes,
  }
}

function* stateProblems(broker: ObservedBroker, { quorum }: ObservedCluster): Iterable<ClusterProblem> {
  const { brokerId, url, contact } = broker
  const name = `Broker ${brokerId}`
  const state = brokerState(broker)
  if (state === 'down') {
    const advice = 'Start it again. If it is gone for good, decommission it.'
    yield problem('broker-down', 'degraded', { message: `${name} is down`, advice })
  } else if (contact.kind === 'silent') {
    yield problem('broker-unreachable', 'degraded', {
      message: `${name} does not respond: ${contact.reason}`,
      advice: `Check that it runs, and that this machine reaches ${url}. If that address is wrong, change the broker's advertised.url or advertised.listeners.`,
    })
  } else if (state === 'starting' || state === 'stopping') {
    const advice = `Wait until it ${state === 'starting' ? 'is ready' : 'has stopped, and start it again'}. Its log shows the progress.`
    yield problem('broker-not-ready', 'degraded', { message: `${name} is ${state}`, advice })
  } else if (state === 'cut off' && quorum !== 'no leader') {
    yield problem('broker-cut-off', 'degraded', {
      message: `${name} has no contact with the active controller`,
      advice: 'Check the network between it and the controllers, and its controller.quorum.voters.',
    })
  }
}

function* diskProblems(broker: ObservedBroker): Iterable<ClusterProblem> {
  const name = `Broker ${broker.brokerId}`
  if (broker.contact.kind === 'serving' && broker.contact.stats === 'unsupported') {
    // Only a warning, or the check could not gate an upgrade from that release.
    yield problem('disks-unchecked', 'warning', {
      message: `${name} runs a release that does not report its disk`,
      advice: 'Check its free disk space on its machine, and upgrade it.',
    })
  }
  const stats = statsOf(broker)
  if (stats === null) return
  if (stats.isDiskFull) {
    // A full broker hands its partitions over where it can; writes fail in those that it still leads.
    yield problem('disk-full', stats.leaders > 0 ? 'unavailable' : 'degraded', {
      message: `${name} has a full disk and refuses records`,
      advice: DISK_SPACE_ADVICE,
    })
  } else if (stats.isRoomScarce) {
    const message = `${name} is running out of disk space`
    yield problem('disk-low', 'warning', { message, advice: DISK_SPACE_ADVICE })
  }
  if (stats.offlineLogs > 0) {
    const message = `${name} has ${plural(stats.offlineLogs, 'log')} damaged or missing`
    yield problem('logs-offline', 'degraded', { message, advice: OFFLINE_LOGS_ADVICE })
  }
  if (stats.storeProblem !== undefined) {
    const message = `${name} cannot use the object store`
    yield problem('object-store-unavailable', 'warning', {
      message,
      advice: printableLine(stats.storeProblem),
    })
  }
}

function* partitionProblems({ topics, quorum }: ObservedCluster): Iterable<ClusterProblem> {
  if (topics === null) {
    if (quorum === 'no leader') return
    yield problem('partitions-unchecked', 'unknown', {
      message: 'No broker served current metadata in time, so the state of the partitions is unknown',
      advice: 'Check again, with a longer timeout if the brokers are busy.',
    })
    return
  }
  if (topics.hidesTopics) {
    yield problem('not-authorized', 'unknown', {
      message: 'ACLs hide some topics, so their partitions were not checked',
      advice: 'Allow this user to describe all topics, including __consumer_offsets and __transaction_state.',
    })
  }
  for (const { field, words, count, ...remedy } of partitionFindings(topics.topics)) {
    const [code, severity] = PARTITION_PROBLEMS[field]
    yield problem(code, severity, { message: `${plural(count, 'partition')} ${words}`, ...remedy })
  }
}

function* versionProblems({ brokers, quorum }: ObservedCluster): Iterable<ClusterProblem> {
  const versions = new Set(
    brokers.flatMap(({ contact }) => {
      if (contact.kind !== 'serving' || contact.stats === 'denied') return []
      return contact.stats === 'unsupported' ? 'an earlier release' : contact.stats.software
    }),
  )
  const olderNodes = typeof quorum === 'string' ? [] : quorum.olderNodes
  if (versions.size <= 1 && olderNodes.length === 0) return
  yield problem('mixed-versions', 'warning', {
    message:
      olderNodes.length > 0
        ? `These nodes run an earlier release: ${olderNodes.join(', ')}`
        : `The brokers run different versions: ${[...versions].sort((a, b) => (a < b ? -1 : 1)).join(', ')}`,
    advice: 'Finish the upgrade. Features that need new metadata wait for the last node.',
    command: 'quorum describe',
  })
}

function transactionProblems(blocked: readonly BlockedGroup[]): readonly ClusterProblem[] {
  const producerIds = [...new Set(blocked.map(({ producerId }) => producerId))]
  return producerIds.slice(0, TRANSACTIONS_NAMED_MAX).map((producerId) => {
    const entries = blocked.filter((one) => one.producerId === producerId)
    const first = entries[0]!
    const { size } = new Set(entries.map(({ group }) => group))
    const subject =
      size === 1 ? `Group ${JSON.stringify(first.group)} waits` : `${plural(size, 'group')} wait`
    const message = `${subject} for ${describeBlockingTransaction(first)} of ${first.topic}/${first.partition}`
    return problem('groups-blocked', 'warning', { message, ...transactionRemedy(first.transactionalId) })
  })
}

/** Groups give warnings only: an application's fault is no reason to hold up a restart of the brokers. */
function* groupProblems({ groups }: ObservedCluster): Iterable<ClusterProblem> {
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
    yield problem(code, 'warning', { message, ...groupRemedy(verdict, names[0]) })
  }
  if (groups.gap === null) return
  const [message, advice] = GAP_TEXTS[groups.gap]
  yield problem('groups-unchecked', 'warning', { message, advice })
}

function* queueProblems({ stuckQueues }: ObservedCluster): Iterable<ClusterProblem> {
  const [first] = stuckQueues
  if (first === undefined) return
  const others = stuckQueues.length > 1 ? ` and ${stuckQueues.length - 1} more` : ''
  const message = `Queue ${JSON.stringify(first.queue)}${others} cannot write dead letters`
  yield problem('dead-letters-stuck', 'warning', { message, ...stuckQueueRemedy(first) })
}
