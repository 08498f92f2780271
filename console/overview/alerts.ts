// Derives the overview's alerts from the cluster state. No I/O.
import { printableLine } from '../../src/base/printable.ts'
import type { BrokerResult, BrokerStats, TopicHealth } from '../../src/client/admin/cluster-summary-admin.ts'
import type { QuorumMember } from '../../src/client/admin/quorum-admin.ts'
import { byteSize, plural } from '../ui/format.ts'

/** A voter that is silent for this long (many Raft heartbeats) raises an alert. */
const VOTER_SILENCE_MAX_MS = 5_000

export interface Alert {
  readonly tone: 'bad' | 'warn'
  readonly title: string
  readonly advice: string
  readonly command: string
}

export interface ClusterState {
  readonly hasController: boolean
  readonly brokers: readonly BrokerResult<BrokerStats>[]
  readonly topics: readonly TopicHealth[]
  readonly quorum?: readonly QuorumMember[]
  readonly stalledGroups: readonly string[]
  readonly fallingGroups?: readonly string[]
}

/** A broker that rejects the request as unauthorized or unsupported has responded, so it counts as up. */
export function brokerStatus({ fenced, error }: BrokerResult<unknown>): 'up' | 'down' | 'no answer' {
  if (fenced) return 'down'
  return error === null || /AUTHORIZATION|UNSUPPORTED/.test(error.code) ? 'up' : 'no answer'
}

export function sumField(
  topics: readonly TopicHealth[],
  field: Counted | 'partitions' | 'atMinimum',
): number {
  return topics.reduce((sum, topic) => sum + topic[field], 0)
}

type Counted = 'offline' | 'belowMinimum' | 'underReplicated'

/** Returns the alerts, most urgent first. */
export function clusterAlerts(cluster: ClusterState): readonly Alert[] {
  const { hasController, brokers, topics, stalledGroups, fallingGroups = [] } = cluster
  const alerts: Alert[] = []
  if (!hasController) {
    const advice = 'No leader can be elected and no topic changed. Start a majority of the controllers.'
    alerts.push({ tone: 'bad', title: 'No controller is active', advice, command: 'broker list' })
  }
  // Without a controller the partition counts are stale, and could wrongly suggest that writes still succeed.
  const partitions = hasController ? [...partitionAlerts(topics)] : []
  alerts.push(...partitions.filter(({ tone }) => tone === 'bad'))
  alerts.push(...brokers.flatMap((broker) => [...brokerAlerts(broker)]))
  alerts.push(...partitions.filter(({ tone }) => tone === 'warn'))
  for (const { nodeId, isVoter, silentMs } of cluster.quorum ?? []) {
    const isReported = brokers.some((broker) => broker.brokerId === nodeId && brokerStatus(broker) !== 'up')
    if (isReported || !isVoter || (silentMs !== null && silentMs < VOTER_SILENCE_MAX_MS)) continue
    const advice = 'Elections need a majority of the controllers. Start it again, or replace the voter.'
    alerts.push({
      tone: 'warn',
      title: `Controller ${nodeId} does not vote`,
      advice,
      command: 'quorum describe',
    })
  }
  const [group] = stalledGroups
  if (group !== undefined) {
    const title = `${plural(stalledGroups.length, 'group')} stalled`
    const advice = `Records wait for ${printableLine(group)}, but its members do not move on. Check their logs.`
    alerts.push({ tone: 'warn', title, advice, command: `group describe ${shellQuote(group)}` })
  }
  const [falling] = fallingGroups
  if (falling !== undefined) {
    const title = `${plural(fallingGroups.length, 'group')} falling behind`
    const advice = `Records arrive faster than ${printableLine(falling)} processes them. Add members, or make its handler faster.`
    alerts.push({ tone: 'warn', title, advice, command: `group describe ${shellQuote(falling)}` })
  }
  const url = brokers.find((broker) => brokerStatus(broker) === 'up')?.url
  const bootstrap = url === undefined ? '' : ` --bootstrap ${shellQuote(url)}`
  return alerts
    .map((alert) => ({ ...alert, command: `vltava ${alert.command}${bootstrap}` }))
    .sort((a, b) => Number(b.tone === 'bad') - Number(a.tone === 'bad'))
}

function* partitionAlerts(topics: readonly TopicHealth[]): Iterable<Alert> {
  const isAtMinIsr = topics.some(({ condition }) => condition === 'at minimum')
  const kinds = [
    ['offline', 'offline', 'Clients cannot read or write there. Start the brokers that hold the replicas.'],
    ['belowMinimum', 'below minimum', 'Writes with acks=all are refused until enough replicas are in sync.'],
    [
      'underReplicated',
      'under-replicated',
      `A replica is down or behind.${isAtMinIsr ? ' One more failure stops writes.' : ''}`,
    ],
  ] as const
  for (const [field, words, advice] of kinds) {
    const example = topics.findLast((topic) => topic[field] > 0)
    if (example === undefined) continue
    yield {
      tone: field === 'underReplicated' ? 'warn' : 'bad',
      title: `${plural(sumField(topics, field), 'partition')} ${words}`,
      advice,
      command: `explain ${example.name}/${example.worstPartition}`,
    }
  }
}

function* brokerAlerts(broker: BrokerResult<BrokerStats>): Iterable<Alert> {
  const { brokerId, url, answer } = broker
  const name = `Broker ${brokerId}`
  const drain = `broker drain ${brokerId} --dry-run`
  if (brokerStatus(broker) === 'down') {
    const advice =
      'Start it again, in a local cluster with “vltava cluster up”. If it is gone for good, add a broker and plan the move of its replicas.'
    yield { tone: 'warn', title: `${name} is down`, advice, command: drain }
  }
  if (brokerStatus(broker) === 'no answer') {
    const advice = `Check that it runs, that this browser reaches ${url} and trusts its certificate, and that its allowed.origins has the address of this page.`
    yield { tone: 'warn', title: `${name} does not answer this page`, advice, command: 'broker list' }
  }
  if (answer === null) return
  const { isDiskFull, isRoomScarce, diskFreeBytes: free, offlineLogs } = answer
  if (isRoomScarce) {
    yield {
      tone: isDiskFull ? 'bad' : 'warn',
      title: isDiskFull
        ? `${name} has a full disk and refuses records`
        : `${name} has ${byteSize(free)} of disk left`,
      advice: 'Free space, lower retention.ms of the largest topics, or plan a move of its replicas.',
      command: drain,
    }
  }
  if (offlineLogs > 0) {
    const title = `${name} has ${plural(offlineLogs, 'log')} damaged or missing`
    const advice = 'Its own log names the files. If the disk is failing, plan a move of its replicas.'
    yield { tone: 'bad', title, advice, command: drain }
  }
}

/** Shell-quotes a string. Group names come from untrusted clients, and users paste these commands into a shell. */
function shellQuote(text: string): string {
  return /^[\w./:-]+$/.test(text)
    ? text
    : `'${text.replaceAll(/['\\]/g, "'\\$&'").replaceAll(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, '?')}'`
}
