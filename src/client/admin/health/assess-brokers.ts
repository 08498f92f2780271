// The problems of single brokers: their state, disks and versions. No I/O.

import { plural } from '../../../base/number-text.ts'
import { printableLine } from '../../../base/printable.ts'
import type { Finding } from '../../../model/problems.ts'
import { brokerState, statsOf } from './broker-state.ts'
import { DISK_SPACE_ADVICE, OFFLINE_LOGS_ADVICE } from './conditions.ts'
import type { ObservedBroker, ObservedCluster } from './observation.ts'

export function brokerProblems(cluster: ObservedCluster): readonly Finding[] {
  return cluster.brokers.flatMap((broker) => [...stateProblems(broker, cluster), ...diskProblems(broker)])
}

function* stateProblems(broker: ObservedBroker, { quorum }: ObservedCluster): Iterable<Finding> {
  const { brokerId, url, contact } = broker
  const name = `Broker ${brokerId}`
  const state = brokerState(broker)
  if (state === 'down') {
    const advice = 'Start it again. If it is gone for good, decommission it.'
    yield { code: 'broker-down', message: `${name} is down`, advice }
  } else if (contact.kind === 'silent') {
    yield {
      code: 'broker-unreachable',
      message: `${name} does not respond: ${contact.reason}`,
      advice: `Check that it runs, and that this machine reaches ${url}. If that address is wrong, change the broker's advertised.url or advertised.listeners.`,
    }
  } else if (state === 'starting' || state === 'stopping') {
    const advice = `Wait until it ${state === 'starting' ? 'is ready' : 'has stopped, and start it again'}. Its log shows the progress.`
    yield { code: 'broker-not-ready', message: `${name} is ${state}`, advice }
  } else if (state === 'cut off' && quorum !== 'no leader') {
    yield {
      code: 'broker-cut-off',
      message: `${name} has no contact with the active controller`,
      advice: 'Check the network between it and the controllers, and its controller.quorum.voters.',
    }
  }
}

function* diskProblems(broker: ObservedBroker): Iterable<Finding> {
  const name = `Broker ${broker.brokerId}`
  if (broker.contact.kind === 'serving' && broker.contact.stats === 'unsupported') {
    // Only a warning, or the check could not gate an upgrade from that release.
    yield {
      code: 'disks-unchecked',
      message: `${name} runs a release that does not report its disk`,
      advice: 'Check its free disk space on its machine, and upgrade it.',
    }
  }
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

export function* versionProblems({ brokers, quorum }: ObservedCluster): Iterable<Finding> {
  const versions = new Set(
    brokers.flatMap(({ contact }) => {
      if (contact.kind !== 'serving' || contact.stats === 'denied') return []
      return contact.stats === 'unsupported' ? 'an earlier release' : contact.stats.software
    }),
  )
  const olderNodes = typeof quorum === 'string' ? [] : quorum.olderNodes
  if (versions.size <= 1 && olderNodes.length === 0) return
  yield {
    code: 'mixed-versions',
    message:
      olderNodes.length > 0
        ? `These nodes run an earlier release: ${olderNodes.join(', ')}`
        : `The brokers run different versions: ${[...versions].sort((a, b) => (a < b ? -1 : 1)).join(', ')}`,
    advice: 'Finish the upgrade. Features that need new metadata wait for the last node.',
    command: 'quorum describe',
  }
}
