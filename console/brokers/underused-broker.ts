import type { BrokerListing } from '../../src/client/browser.ts'

/** A broker that may get replicas, and has less than half as many as the busiest. Null while a balance could not finish. */
export function underusedBroker(brokers: readonly BrokerListing[]): BrokerListing | null {
  if (brokers.some(({ isFenced, isStale, isStandby }) => (isFenced && !isStandby) || isStale)) return null
  const open = brokers.filter(({ isCordoned }) => !isCordoned)
  const most = Math.max(...open.map(({ replicas }) => replicas))
  return open.find(({ replicas }) => 2 * replicas + 1 < most) ?? null
}
