// Derives the overview's alerts from the cluster state. An alert suggests only a command that works in that state, with the
// viewer's permissions. No I/O.
import { operand, shellQuote, withOptions } from '../../src/base/printable.ts'
import type { BrokerResult, BrokerStats, TopicHealth } from '../../src/client/admin/cluster-summary-admin.ts'
import {
  DISK_SPACE_ADVICE,
  groupRemedy,
  NO_CONTROLLER_ADVICE,
  OFFLINE_LOGS_ADVICE,
  partitionFindings,
  SILENT_VOTER_ADVICE,
  transactionRemedy,
} from '../../src/client/admin/health/conditions.ts'
import type { QuorumMember } from '../../src/client/admin/quorum-admin.ts'
import { byteSize, plural } from '../ui/format.ts'

/** A voter that is silent for this long (many Raft heartbeats) raises an alert. */
const VOTER_SILENCE_MAX_MS = 5_000
const LOOPBACK_URL = /^wss?:\/\/(127\.0\.0\.1|localhost|\[::1\]):/

export interface Alert {
  readonly tone: 'bad' | 'warn'
  readonly title: string
  readonly advice: string
  /** null if no command would help. */
  readonly command: string | null
  /** The broker whose page says more, such as why it cannot be drained. */
  readonly brokerId?: number
}

export interface ClusterState {
  readonly hasController: boolean
  readonly brokers: readonly BrokerResult<BrokerStats>[]
  readonly topics: readonly TopicHealth[]
  readonly quorum?: readonly QuorumMember[]
  readonly stalledGroups: readonly string[]
  /** The groups that an open transaction stalls. They are not among `stalledGroups`. */
  readonly blockedGroups?: readonly string[]
  readonly fallingGroups?: readonly string[]
  /** The brokers for which a drain was planned and found able to finish. */
  readonly drainable?: readonly number[]
  /** Whether the viewer may read the metadata log, as `vltava explain` does. Default true. */
  readonly mayExplain?: boolean
  /** Whether the page uses TLS, which brokers that advertise ws:// may require all the same. */
  readonly isTls?: boolean
}

/** A broker that rejects the request as unauthorized or unsupported has responded, so it counts as up. */
export function brokerStatus({ fenced, error }: BrokerResult<unknown>): 'up' | 'down' | 'no answer' {
  if (fenced) return 'down'
  return error === null || /AUTHORIZATION|UNSUPPORTED/.test(error.code) ? 'up' : 'no answer'
}

/** Whether an alert about the broker would suggest a drain, if one can work. */
export function callsForDrain({ fenced, answer }: BrokerResult<BrokerStats>): boolean {
  return fenced || (answer !== null && (answer.isRoomScarce || answer.offlineLogs > 0))
}

/** Returns the alerts, most urgent first. */
export function clusterAlerts(cluster: ClusterState): readonly Alert[] {
  const { hasController, brokers } = cluster
  const alerts: Alert[] = []
  if (!hasController)
    alerts.push({
      tone: 'bad',
      title: 'No controller is active',
      advice: NO_CONTROLLER_ADVICE,
      command: 'broker list',
    })
  // Without a controller the partition counts and the quorum are stale, and the commands that show them would time out.
  const partitions = hasController ? partitionAlerts(cluster) : []
  alerts.push(...partitions.filter(({ tone }) => tone === 'bad'))
  alerts.push(...brokers.flatMap((broker) => [...brokerAlerts(broker, cluster)]))
  alerts.push(...partitions.filter(({ tone }) => tone === 'warn'))
  if (hasController) alerts.push(...voterAlerts(cluster))
  if (cluster.blockedGroups?.length) {
    const title = `${plural(cluster.blockedGroups.length, 'group')} waiting for a transaction`
    alerts.push({ tone: 'warn', title, ...transactionRemedy(null) })
  }
  alerts.push(...groupAlerts('stalled', cluster.stalledGroups))
  alerts.push(...groupAlerts('falling behind', cluster.fallingGroups ?? []))
  const bootstrap = bootstrapOption(cluster)
  return alerts
    .map((alert) => ({
      ...alert,
      command: alert.command && withOptions(`vltava ${alert.command}`, bootstrap),
    }))
    .sort((a, b) => Number(b.tone === 'bad') - Number(a.tone === 'bad'))
}

/** Names a broker that responds. If none responds to this page, a terminal may still reach one of the live ones. */
function bootstrapOption({ brokers, isTls }: ClusterState): string {
  const up = brokers.find((broker) => brokerStatus(broker) === 'up')
  const urls = (up ? [up] : brokers.filter(({ fenced }) => !fenced)).map(({ url }) =>
    isTls ? url.replace(/^ws:/, 'wss:') : url,
  )
  return urls.length === 0 ? '' : ` --bootstrap ${shellQuote(urls.join())}`
}

function partitionAlerts({ topics, mayExplain = true }: ClusterState): readonly Alert[] {
  return partitionFindings(topics).map(({ field, words, count, advice, command }) => ({
    tone: field === 'underReplicated' ? 'warn' : 'bad',
    title: `${plural(count, 'partition')} ${words}`,
    advice,
    command: mayExplain
      ? command
      : `topic describe ${operand(shellQuote(topics.findLast((topic) => topic[field] > 0)!.name))}`,
  }))
}

function* voterAlerts({ quorum = [], brokers }: ClusterState): Iterable<Alert> {
  for (const { nodeId, isVoter, silentMs } of quorum) {
    const isReported = brokers.some((broker) => broker.brokerId === nodeId && brokerStatus(broker) !== 'up')
    if (isReported || !isVoter || (silentMs !== null && silentMs < VOTER_SILENCE_MAX_MS)) continue
    const title = `Controller ${nodeId} does not vote`
    yield { tone: 'warn', title, advice: SILENT_VOTER_ADVICE, command: 'quorum describe' }
  }
}

function groupAlerts(verdict: 'stalled' | 'falling behind', groups: readonly string[]): readonly Alert[] {
  const title = `${plural(groups.length, 'group')} ${verdict}`
  return groups.slice(0, 1).map((group) => ({ tone: 'warn', title, ...groupRemedy(verdict, group) }))
}

function* brokerAlerts(broker: BrokerResult<BrokerStats>, cluster: ClusterState): Iterable<Alert> {
  const { brokerId, url, answer } = broker
  const name = `Broker ${brokerId}`
  const isDrainable = cluster.hasController && cluster.drainable?.includes(brokerId)
  const drain = isDrainable ? `broker drain ${brokerId} --dry-run` : null
  if (brokerStatus(broker) === 'down') {
    const start = `Start it again${LOOPBACK_URL.test(url) ? ', in a local cluster with “vltava cluster up”' : ''}.`
    const advice = `${start} If it is gone for good, ${isDrainable ? 'drain it' : 'see its page for how to replace it'}.`
    yield { tone: 'warn', title: `${name} is down`, advice, command: drain ?? 'broker list', brokerId }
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
      advice: DISK_SPACE_ADVICE,
      command: drain ?? 'topic list',
      brokerId,
    }
  }
  if (answer.storeProblem !== undefined)
    yield {
      tone: 'warn',
      title: `${name} cannot use the object store`,
      advice: answer.storeProblem,
      command: null,
    }
  if (offlineLogs > 0) {
    const title = `${name} has ${plural(offlineLogs, 'log')} damaged or missing`
    yield { tone: 'bad', title, advice: OFFLINE_LOGS_ADVICE, command: drain, brokerId }
  }
}
