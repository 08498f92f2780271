// Turns what a health check has observed into findings about single brokers and standbys: their state, disks, versions and own reports; no
// I/O. A broker's `contact` is the result of asking it directly: it is `silent`, `starting` or `serving`. Where a broker gave no stats or
// problems, a string says why, such as `denied` by ACLs. The same goes for the quorum.
//
// A *standby* is a node that copies the whole cluster without being a replica or a voter. A recovery on it returns to its *consistent
// point*.
import { plural, printableLine } from '../../../base/display.ts'
import { fromReportedProblem } from '../../../formats/protocol/surveys.ts'
import { compareSeverities, type Finding, severityOf } from '../../../model/problems.ts'
import {
  pointAgeText,
  recoveryLossText,
  STANDBY_STALE_MS,
  type StandbyStatus,
} from '../../../model/standby/standby-status.ts'
import { DISK_SPACE_ADVICE, INCOMPATIBLE_VERSION_ADVICE, OFFLINE_LOGS_ADVICE } from './conditions.ts'
import {
  brokerState,
  type ObservedBroker,
  type ObservedCluster,
  type ObservedStandby,
  statsOf,
} from './observation.ts'

const LOOPBACK_URL = /^wss?:\/\/(127\.0\.0\.1|localhost|\[::1\]):/
/** If a running broker reports one of these problems, a broker that is down may have the only intact copy of some records. */
const DAMAGE_CODES: ReadonlySet<string> = new Set([
  'logs-damaged',
  'logs-unreadable',
  'history-damaged',
  'history-lost',
])

export function brokerProblems(cluster: ObservedCluster): readonly Finding[] {
  return cluster.brokers.flatMap((broker) =>
    [...stateProblems(broker, cluster), ...diskProblems(broker)].map((finding) => ({
      ...finding,
      brokerId: broker.brokerId,
    })),
  )
}

/** Whether every partition is known to have an intact leader, which has all committed records. */
function areOtherCopiesKnown({ topics, brokers }: ObservedCluster): boolean {
  if (topics === null || topics.hidesTopics || topics.topics.some(({ offline }) => offline > 0)) return false
  return brokers.every((broker) => {
    const state = brokerState(broker)
    // A fenced broker leads nothing, so its logs do not matter here. Any other broker that is not up may lead with a damaged log.
    if (state !== 'up') return broker.fenced
    const problems = 'problems' in broker.contact ? (broker.contact.problems ?? []) : []
    const isDamaged = problems === 'no response' || problems.some(({ code }) => DAMAGE_CODES.has(code))
    return statsOf(broker)?.offlineLogs === 0 && !isDamaged
  })
}

function* stateProblems(broker: ObservedBroker, cluster: ObservedCluster): Iterable<Finding> {
  const { brokerId, url, contact } = broker
  const name = `Broker ${brokerId}`
  const state = brokerState(broker)
  if (state === 'down') {
    const start = `Start it again with its data directory${LOOPBACK_URL.test(url) ? ', in a local cluster with "vltava cluster up"' : ''}. If it still runs, check its network, and that it gets CPU time.`
    const advice = areOtherCopiesKnown(cluster)
      ? `${start} If it is gone for good, replace or decommission it.`
      : `${start} It may hold the only copy of some records, so do not erase its disk or decommission it.`
    yield { code: 'broker-down', message: `${name} is down`, advice }
  } else if (contact.kind === 'silent' && contact.isIncompatible) {
    const message = `${name} runs an incompatible version: ${contact.reason}`
    yield { code: 'broker-unreachable', message, advice: INCOMPATIBLE_VERSION_ADVICE }
  } else if (contact.kind === 'silent') {
    yield {
      code: 'broker-unreachable',
      message: `${name} does not respond: ${contact.reason}`,
      advice: `Check that it runs and gets CPU time, and that no firewall keeps this machine from ${url}. If that address is wrong, change the broker's advertised.url or advertised.listeners.`,
    }
  } else if (state === 'starting' || state === 'stopping') {
    const advice = `Wait until it ${state === 'starting' ? 'is ready' : 'has stopped, and start it again'}. Its log shows the progress.${state === 'stopping' ? ' If its disk has stalled, kill it.' : ''}`
    yield { code: 'broker-not-ready', message: `${name} is ${state}`, advice }
  } else if (state === 'cut off' && cluster.quorum !== 'no leader') {
    yield {
      code: 'broker-cut-off',
      message: `${name} has no contact with the active controller`,
      advice: 'Check the network between it and the controllers, and its controller.quorum.voters.',
    }
  }
}

function* diskProblems(broker: ObservedBroker): Iterable<Finding> {
  const name = `Broker ${broker.brokerId}`
  const stats = statsOf(broker)
  if (stats === null) return
  if (stats.isDiskFull) {
    // A full broker hands its partitions over where it can; writes fail in those that it still leads.
    yield {
      code: 'disk-full',
      severity: stats.leaders > 0 ? 'unavailable' : 'degraded',
      message: `${name} has a full disk and refuses records`,
      advice: DISK_SPACE_ADVICE,
    }
  } else if (stats.isRoomScarce) {
    const message = `${name} is running out of disk space`
    yield { code: 'disk-low', message, advice: DISK_SPACE_ADVICE }
  }
  if (stats.offlineLogs > 0) {
    const message = `${name} has ${plural(stats.offlineLogs, 'log')} damaged or missing`
    yield { code: 'logs-offline', message, advice: OFFLINE_LOGS_ADVICE }
  }
  if (stats.storeProblem !== undefined) {
    const message = `${name} cannot use the object store`
    yield { code: 'object-store-unavailable', message, advice: printableLine(stats.storeProblem) }
  }
}

/**
 * At most one finding. The first match decides: release 0.6.0 awaits its finalization, all nodes are upgraded but the upgrade is not
 * finalized, or the nodes run different releases.
 */
export function* versionProblems({ brokers, standbys = [], quorum }: ObservedCluster): Iterable<Finding> {
  const versions = new Set(
    [...brokers, ...standbys.flatMap(({ broker }) => broker ?? [])].flatMap(
      (broker) => statsOf(broker)?.software ?? [],
    ),
  )
  const olderNodes = typeof quorum === 'string' ? [] : quorum.olderNodes
  // An active controller that is not upgraded yet finds no node behind its own release, so the brokers' versions count too.
  const isMixed = versions.size > 1 || olderNodes.length > 0
  if (typeof quorum !== 'string' && quorum.awaitsMigration === true) {
    const first =
      olderNodes.length > 0
        ? `Start these nodes with 0.6.0: ${olderNodes.join(', ')}. Then finalize`
        : 'Finalize'
    yield {
      code: 'upgrade-not-finalized',
      ...(isMixed && { severity: 'warning' }),
      message: 'Release 0.6.0 is not finalized, so a broker of a later release cannot finish starting',
      advice: `${first} before you upgrade another node. A broker that waits for it then starts to serve. After that, the cluster cannot return to a release before 0.6.0.`,
      command: 'cluster finalize',
    }
    return
  }
  if (!isMixed && typeof quorum !== 'string' && quorum.isFinalized === false) {
    yield {
      code: 'upgrade-not-finalized',
      message: 'The upgrade is not finalized, so features that need new formats are unavailable',
      advice:
        'Finalize it once you are satisfied with this release. After that, the cluster cannot be rolled back.',
      command: 'cluster finalize',
    }
  }
  if (!isMixed) return
  yield {
    code: 'mixed-versions',
    message:
      olderNodes.length > 0
        ? `These nodes are not upgraded yet: ${olderNodes.join(', ')}`
        : `The brokers run different versions: ${[...versions].sort((a, b) => (a < b ? -1 : 1)).join(', ')}`,
    advice: 'Finish the upgrade. Features that need new metadata wait for the last node.',
    command: 'quorum describe',
  }
}

/** The problems that the brokers report themselves. */
export function* reportedProblems({ brokers }: Pick<ObservedCluster, 'brokers'>): Iterable<Finding> {
  for (const { brokerId, contact } of brokers) {
    // Other parts of the health check report a broker that does not serve, or whose state ACLs hide.
    if (contact.kind !== 'serving' || contact.stats === 'denied') continue
    const { problems = [] } = contact
    if (problems === 'no response') {
      yield {
        code: 'problems-unchecked',
        severity: 'unknown',
        message: `Broker ${brokerId} did not report its problems`,
        advice: 'Check again, with a longer timeout if it is busy. If this stays, read its log.',
        brokerId,
      }
    } else yield* problems.map(fromReportedProblem).map(failingIfUnreadable)
  }
}

/** A broker of release 0.6.0 reports unreadable records as a mere warning. */
function failingIfUnreadable(finding: Finding): Finding {
  const isUnreadable = finding.code === 'logs-damaged' || finding.code === 'history-lost'
  return isUnreadable && finding.severity === 'warning' ? { ...finding, severity: 'degraded' } : finding
}

const WARNING = { severity: 'warning' } as const
/**
 * Whether each standby runs, and how old its consistent point is, which is how much a recovery on it would lose. No finding is worse than a
 * warning, because no write and no election depends on a standby.
 */
export function standbyProblems({ standbys = [] }: ObservedCluster): readonly Finding[] {
  return standbys.flatMap((standby) => {
    const { status, broker } = standby
    const ofRole = [...roleProblems(standby)].map(
      (finding): Finding => ({
        ...finding,
        command: 'standby status',
        ...(broker && { brokerId: status.nodeId }),
      }),
    )
    // Ignore what a standby reports while it has no contact with the controller: that is about its link, or comes from old metadata.
    if (broker === null || status.state !== 'running') return ofRole
    const ofNode = [
      ...[...diskProblems(broker)].map((finding) => ({ ...finding, brokerId: status.nodeId })),
      ...reportedProblems({ brokers: [broker] }),
    ]
    return [...ofRole, ...ofNode.map(atMostWarning)]
  })
}

function atMostWarning(finding: Finding): Finding {
  return compareSeverities({ severity: severityOf(finding) }, WARNING) < 0
    ? { ...finding, ...WARNING }
    : finding
}

function* roleProblems({ status, broker }: ObservedStandby): Iterable<Finding> {
  const { nodeId, state, reportAgeMs } = status
  const name = `Standby ${nodeId}`
  const removal = `If it is gone for good, run "vltava standby remove ${nodeId}".`
  if (state === 'not-started') {
    const advice = `Start it with the voters and itself in controller.quorum.voters. A node from before a recovery starts on its data, with the release of this cluster. ${removal}`
    yield { code: 'standby-down', message: `${name} has not started yet`, advice }
  } else if (state === 'silent') {
    // `reportAgeMs` is null if no report of the standby is known, as after a change of controller. If such a standby responds to this
    // client all the same, the advice says nothing about what a recovery would lose.
    const loss =
      reportAgeMs === null && broker?.contact.kind === 'serving' ? '' : `${recoveryLossText(status)} `
    yield {
      code: 'standby-down',
      message: `${name} has no contact with the active controller`,
      advice: `${loss}Start it, or repair the link. Meanwhile it holds back upgrades and the removal of tombstones. ${removal}`,
    }
  } else {
    if (broker?.contact.kind === 'silent')
      yield {
        code: 'standby-down',
        message: `${name} does not respond: ${broker.contact.reason}`,
        advice: `Check that it runs, and that this machine reaches ${broker.url}. Clients need that address after a recovery.`,
      }
    yield* pointProblems(status)
  }
}

function* pointProblems({ nodeId, reportAgeMs, pointAgeMs, obstacle }: StandbyStatus): Iterable<Finding> {
  const advice =
    `${obstacle ?? 'It reports no obstacle.'} A point needs a leader for every partition, and a link and a disk that keep up ` +
    'with the writes. The first copy also obeys the reassignment throttle.'
  if (reportAgeMs === null)
    yield {
      code: 'standby-stale',
      message: `The age of the consistent point of standby ${nodeId} is unknown`,
      advice: 'Check again. If this stays, run the command with the address of the standby as --bootstrap.',
    }
  else if (pointAgeMs === null)
    yield {
      code: 'standby-no-point',
      message: `Standby ${nodeId} has no consistent point, so a recovery on it could tear transactions`,
      advice,
    }
  else if (pointAgeMs > STANDBY_STALE_MS)
    yield {
      code: 'standby-stale',
      message: `A recovery on standby ${nodeId} would lose the last ${pointAgeText(pointAgeMs)}`,
      advice,
    }
}
