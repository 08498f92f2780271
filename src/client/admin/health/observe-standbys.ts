// Collects the status of each standby for a health check. A standby reports its status to the active controller in its heartbeats.

import { describeStandbys } from '../../../formats/protocol/standby.ts'
import { VltavaError } from '../../../model/errors.ts'
import { type StandbyStatus, unreportedStatus } from '../../../model/standby/standby-status.ts'
import type { Call } from '../../cluster/call.ts'
import type { BrokerView } from '../../cluster/cluster-view.ts'
import { queryBroker } from '../admin-call.ts'
import type { ObservedBroker, ObservedStandby } from './observation.ts'

/**
 * Asks a broker for the statuses. It repeats the request while a running standby has no report, because a newly elected controller has not
 * had that standby's heartbeat yet. If a request fails, it returns the previous response, or an empty list.
 */
export async function fetchStandbyStatuses(
  call: Call,
  broker: BrokerView,
): Promise<readonly StandbyStatus[]> {
  let statuses: readonly StandbyStatus[] = []
  await call.pollUntilTrue(async () => {
    const read = await queryBroker(call, broker, describeStandbys, {})
    if (read instanceof VltavaError) return true
    statuses = read.standbys
    return statuses.every(({ state, reportAgeMs }) => state !== 'running' || reportAgeMs !== null)
  })
  call.abort.throwIfAborted()
  return statuses
}

/** A registered standby without a status is listed with an unknown age, so that a failed request cannot hide it. */
export function joinStandbys(
  statuses: readonly StandbyStatus[],
  registered: readonly ObservedBroker[],
): readonly ObservedStandby[] {
  const unknown = registered
    .filter(({ brokerId }) => !statuses.some(({ nodeId }) => nodeId === brokerId))
    .map(({ brokerId, fenced }) => unreportedStatus(brokerId, fenced ? 'silent' : 'running'))
  return [...statuses, ...unknown]
    .toSorted((a, b) => a.nodeId - b.nodeId)
    .map((status) => ({
      status,
      broker: registered.find(({ brokerId }) => brokerId === status.nodeId) ?? null,
    }))
}
