// Reads how many replicas the memory of each broker allows, for the plan of a drain.
import { surveyBroker } from '../../formats/protocol/surveys/surveys.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Call } from '../cluster/call.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import { queryBroker } from './admin-call.ts'

/** A frozen broker must not hold up a drain. */
const SURVEY_TIMEOUT_MS = 1_000

/** Leaves out a broker that does not respond, because the controller refuses a move beyond its limit anyway. */
export async function fetchReplicaLimits(
  call: Call,
  brokers: readonly BrokerView[],
): Promise<ReadonlyMap<NodeId, number>> {
  const surveys = call.within(Math.min(SURVEY_TIMEOUT_MS, call.remainingMs / 2))
  const limits = new Map<NodeId, number>()
  const targets = brokers.filter(({ fenced, cordoned }) => !fenced && !cordoned)
  await Promise.all(
    targets.map(async (broker) => {
      const stats = await queryBroker(surveys, broker, surveyBroker, {})
      if (!(stats instanceof VltavaError) && stats.replicasMax !== null)
        limits.set(broker.brokerId, stats.replicasMax)
    }),
  )
  return limits
}
