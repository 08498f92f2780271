// Fences a broker that appears to be down. The same batch moves its leaderships and removes it from every ISR; below
// min.insync.replicas it moves to the ELR (KIP-966).
import type { ExpiredBroker } from '../broker-liveness.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { brokerEligibilityWithOverride, changePartition, partitionsOf } from '../partition-change.ts'
import { causeOf, type Decision, type DecisionContext } from './decision.ts'

export function decideFenceBroker(
  context: DecisionContext,
  { brokerId, brokerEpoch, evidence, detail }: ExpiredBroker,
): Decision<null> {
  const { image } = context
  const broker = image.brokers.get(brokerId)
  // Another broker epoch means that the broker has registered again since its session expired.
  if (broker === undefined || broker.brokerEpoch !== brokerEpoch || broker.fenced) {
    return { records: [], response: null }
  }
  const cause = causeOf(context, evidence, detail)
  const records: MetadataRecord[] = [
    {
      type: 'broker-fencing-changed',
      brokerId,
      brokerEpoch,
      fenced: true,
      shuttingDown: broker.shuttingDown,
      cause,
      metadataVersion: null,
    },
  ]
  const leaderCause = causeOf(context, 'leader-fenced', detail)
  // The image does not show the fencing yet, so the elections are told that this broker can neither serve nor lead.
  const brokers = brokerEligibilityWithOverride(image, { brokerId, serves: false, mayLead: false })
  for (const target of partitionsOf(image)) {
    if (!target.partition.isr.includes(brokerId)) continue
    const changed = changePartition({
      ...target,
      brokers,
      cause: target.partition.leader === brokerId ? leaderCause : cause,
    })
    if (changed !== null) records.push(changed)
  }
  return { records, response: null }
}
