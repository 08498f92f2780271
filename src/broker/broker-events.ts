// Passes each event of a running broker to the components that react to it, in a fixed order. New metadata causes two events. An
// image is *fetched* when it arrives from the controller, and *published* when clients may see it. In between, the partitions
// get a short time to take the roles that the image gives them.

import { type ClusterImage, isBrokerActive, ordinaryBrokers } from '../core/metadata/cluster-image.ts'
import type { WholeBroker } from './add-features.ts'
import { StalledClients } from './cluster/stalled-clients.ts'
import type { BrokerEvents } from './wiring.ts'

export function handleEvents(broker: WholeBroker, isReady: () => boolean): BrokerEvents {
  const { directory, lifecycle, lease, prober, registry, counters } = broker
  let wasDiskFull = false
  const stalledClients = new StalledClients(broker.nodeId, () =>
    broker.guard.quotas.connectionLimits.disconnectAll(),
  )
  const updateStalledClients = (): void =>
    stalledClients.update(registry.appliedImage, broker.vitals.sidelined?.fault === 'stalled')
  const onRolesChanged = (): void => {
    for (const feature of broker.features) feature.onImage?.()
    if (!isReady()) lifecycle.heartbeatNow()
  }
  return {
    onRolesChanged,
    onImageFetched({ after, deletedTopics }) {
      directory.raiseMetadataVersion(after.metadataVersion)
      directory.enableJournal().catch(() => {})
      for (const topicId of deletedTopics) {
        registry.recordTopicDeletion(topicId)
        counters.forget(topicId)
      }
      registry.apply(after)
    },
    onImagePublished(before, after) {
      lease.onImagePublished(after)
      adoptClusterId(broker, after)
      applySettings(broker, after)
      broker.guard.metadata.update(after)
      broker.metadataNotifier.publish(broker.nodeId, { before, after })
      onRolesChanged()
      updateStalledClients()
      // Nobody calls a broker that leads nothing. So its port is tested now, before it gets its leaderships back.
      if (hasBrokerReturned(before, after)) prober.start()
      broker.metadataWaiters.advanceTo(after.metadataOffset)
      // The controller acknowledges a change of users, ACLs or quotas only once the brokers report it as applied.
      if (before.users !== after.users || before.acls !== after.acls || before.quotas !== after.quotas)
        lifecycle.heartbeatNow()
    },
    onCorruption() {
      lifecycle.heartbeatNow()
      broker.maintenance.startRepair()
    },
    onVitalsChanged() {
      updateStalledClients()
      lifecycle.heartbeatNow()
      broker.fetchers.sendKeepalives()
    },
    /** Runs the periodic checks of peers and of the lease, and sends a heartbeat at once when the disk becomes full or gets space again. */
    onTick() {
      broker.followerLiveness.tick()
      broker.cutOffCheck.tick()
      if (broker.fetchers.checkLeaders(prober.unreachablePeers)) prober.start()
      const isDiskFull = directory.readOnlyReason !== null
      if (isDiskFull !== wasDiskFull) lifecycle.heartbeatNow()
      wasDiskFull = isDiskFull
    },
  }
}

function hasBrokerReturned(before: ClusterImage, after: ClusterImage): boolean {
  if (before.brokers === after.brokers) return false
  return ordinaryBrokers(after).some((now) => {
    const earlier = before.brokers.get(now.brokerId)
    return earlier !== undefined && earlier.stateOffset !== now.stateOffset && isBrokerActive(now)
  })
}

function applySettings(broker: WholeBroker, image: ClusterImage): void {
  const { currentSettings, environment, leaderThrottle, followerThrottle, fetchers, maintenance } = broker
  const { changed, ignored } = currentSettings.onImage(image)
  for (const setting of changed) environment.log.info('setting-changed', { ...setting })
  // This release ignores a dynamic value that it finds invalid, because a newer release may have written it.
  for (const setting of ignored) environment.log.warn('setting-ignored', { ...setting })
  const hasChanged = changed.length > 0
  if (hasChanged) maintenance.settingsChanged()
  // Wake throttled fetches: the rate may have changed, or their replica may have joined the ISR.
  if (hasChanged || leaderThrottle.sweep()) leaderThrottle.wake()
  if (hasChanged || followerThrottle.sweep()) fetchers.wake()
}

/** A broker-only node learns its cluster id from its first metadata image. */
function adoptClusterId(broker: WholeBroker, { clusterId }: ClusterImage): void {
  const { directory, environment, adoptsClusterId } = broker
  if (!adoptsClusterId || clusterId === null || clusterId === directory.clusterId) return
  directory.adoptClusterId(clusterId).catch((error: unknown) => {
    environment.process.fail('the data directory belongs to another cluster', error)
  })
}
