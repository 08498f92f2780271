// Findings for `vltava cluster health` from the brokers' heartbeats, which only the active controller has. No I/O.
import type { BrokerHealth } from '../core/metadata/broker-health.ts'
import { type ClusterImage, isBrokerActive, ordinaryBrokers } from '../core/metadata/cluster-image.ts'
import type { NodeFinding } from '../model/problems.ts'
import { starvedFinding } from '../model/vitals.ts'

export function* brokerProblems(image: ClusterImage, health: BrokerHealth): Iterable<NodeFinding> {
  for (const { brokerId, url } of ordinaryBrokers(image).filter(isBrokerActive)) {
    if (health.isStarved(brokerId)) yield starvedFinding(brokerId)
    const witnesses = health.witnessesAgainst(brokerId)
    if (witnesses.length === 0) continue
    const who = witnesses.length === 1 ? 'Broker' : 'Brokers'
    yield {
      code: 'broker-links-down',
      message: `${who} ${witnesses.join(', ')} cannot reach broker ${brokerId}, although it runs`,
      advice: `Check the firewalls and the routes from there to ${url}, or to its address in controller.quorum.voters. Leaderships have moved wherever that lets writes go on.`,
      subject: { nodeId: brokerId },
    }
  }
}
