// Derives a broker's state in a health check from two sources. `fenced` is the controller's view, from the metadata. `contact` is the
// result of asking the broker directly: it is `silent`, `starting` or `serving`.
import type { BrokerStats } from '../cluster-summary-admin.ts'
import type { BrokerHealth } from './health-report.ts'
import type { ObservedBroker } from './observation.ts'

/** null unless the broker serves, and ACLs allow this client to read its stats. */
export function statsOf({ contact }: ObservedBroker): BrokerStats | null {
  return contact.kind === 'serving' && contact.stats !== 'denied' ? contact.stats : null
}

export function brokerState(broker: ObservedBroker): BrokerHealth['state'] {
  const { contact, fenced } = broker
  // If the controller has not fenced a silent broker, the broker may be running, and only this client may be unable to reach it.
  if (contact.kind === 'silent') return fenced && !contact.isIncompatible ? 'down' : 'unreachable'
  if (contact.kind === 'starting') return 'starting'
  if (statsOf(broker)?.isStopping) return 'stopping'
  if (!contact.hasController) return 'cut off'
  // A fenced broker that responds and reaches the controller is waiting to be unfenced.
  return fenced ? 'starting' : 'up'
}

export function brokerHealth(broker: ObservedBroker): BrokerHealth {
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
