import type { BrokerStats } from '../cluster-summary-admin.ts'
import type { BrokerHealth } from './health-report.ts'
import type { ObservedBroker } from './observation.ts'

export function statsOf({ contact }: ObservedBroker): BrokerStats | null {
  return contact.kind === 'serving' && typeof contact.stats !== 'string' ? contact.stats : null
}

export function brokerState(broker: ObservedBroker): BrokerHealth['state'] {
  const { contact, fenced } = broker
  if (contact.kind === 'silent') return fenced ? 'down' : 'unreachable'
  if (contact.kind === 'starting') return 'starting'
  if (statsOf(broker)?.isStopping) return 'stopping'
  if (!contact.hasController) return 'cut off'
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
