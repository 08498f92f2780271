// Turns what a health check has observed into findings about single brokers: their state, disks and versions. It does no I/O. A broker's
// `contact` is the result of asking it directly: it is `silent`, `starting` or `serving`. Where a broker gave no stats or problems, a
// string says why, such as `denied` by ACLs. The same goes for the quorum.

import { plural } from '../../../base/number-text.ts'
import { printableLine } from '../../../base/printable.ts'
import type { Finding } from '../../../model/problems.ts'
import { brokerState, statsOf } from './broker-state.ts'
import { DISK_SPACE_ADVICE, INCOMPATIBLE_VERSION_ADVICE, OFFLINE_LOGS_ADVICE } from './conditions.ts'
import type { ObservedBroker, ObservedCluster } from './observation.ts'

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

export function* diskProblems(broker: ObservedBroker): Iterable<Finding> {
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
