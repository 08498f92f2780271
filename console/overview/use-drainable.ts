import { useCallback } from 'preact/hooks'
import { useClient } from '../app/client.ts'
import { pollIntervalMs, usePoll } from '../app/poll.ts'
import { callsForDrain } from './alerts.ts'
import type { Broker } from './brokers.tsx'

/** The brokers in trouble whose drain could finish now. A healthy cluster costs no request. */
export function useDrainable(brokers: readonly Broker[], partitions: number): readonly number[] {
  const { admin } = useClient()
  const troubled = brokers.filter(callsForDrain).map(({ brokerId }) => brokerId)
  // The last result is void as soon as a broker's state changes.
  const states = [troubled, ...brokers.map(({ fenced, cordoned }) => [fenced, cordoned])].join()
  const load = useCallback(async () => {
    if (troubled.length === 0) return []
    const { drainableBrokers } = await import('../brokers/brokers-view.tsx')
    // If the plan fails here, as when ACLs hide a topic, the command would fail too.
    return await drainableBrokers(admin, troubled).catch(() => [])
  }, [admin, states])
  return usePoll(load, pollIntervalMs(2 * partitions * troubled.length)).value ?? []
}
