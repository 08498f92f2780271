// Fences a broker that appears to be down. The same batch moves its leaderships and removes it from every ISR; below
// min.insync.replicas it moves to the ELR (KIP-966).
import type { BrokerEpoch, NodeId } from '../../model/ids.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { brokerEligibilityWithOverride, changePartition, partitionsOf } from '../partition-change.ts'
import { causeOf, type Decision, type DecisionContext } from './decision.ts'

export interface FenceBroker {
  readonly brokerId: NodeId
  /** The epoch to fence; a later registration is not affected. */
  readonly brokerEpoch: BrokerEpoch
  readonly evidence: 'heartbeat-missed' | 'link-closed'
  /** A human-readable reason, such as "no heartbeat of broker 2 for 3012 ms". */
  readonly detail: string
}

export function decideFenceBroker(
  context: DecisionContext,
  { brokerId, brokerEpoch, evidence, detail }: FenceBroker,
): Decision<null> {
  const { image } = context
  const broker = image.brokers.get(brokerId)
  if (broker === undefined || broker.brokerEpoch !== brokerEpoch || broker.fenced) {
    return { records: [], response: null }
  }
  const records: MetadataRecord[] = [
    {
      type: 'broker-fencing-changed',
      brokerId,
      brokerEpoch,
      fenced: true,
      shuttingDown: broker.shuttingDown,
      cause: causeOf(context, evidence, detail),
      metadataVersion: null,
    },
  ]
  const leaderCause = causeOf(context, 'leader-fenced', detail)
  const memberCause = causeOf(context, evidence, detail)
  const brokers = brokerEligibilityWithOverride(image, { brokerId, serves: false, mayLead: false })
  for (const target of partitionsOf(image)) {
    if (!target.partition.isr.includes(brokerId)) continue
    const changed = changePartition({
      ...target,
      brokers,
      cause: target.partition.leader === brokerId ? leaderCause : memberCause,
    })
    if (changed !== null) records.push(changed)
  }
  return { records, response: null }
}
