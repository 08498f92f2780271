// The findings for `vltava cluster health` that only the active controller can make, because it has the brokers' heartbeats.
import { plural } from '../base/display.ts'
import type { BrokerHealth } from '../core/metadata/broker-health.ts'
import {
  type ClusterImage,
  isBrokerActive,
  mayTakeReplicas,
  nonObserverReplicas,
  ordinaryBrokers,
  type PartitionImage,
  partitionsOf,
} from '../core/metadata/cluster-image.ts'
import { sharesOf } from '../core/metadata/placement/broker-capacity.ts'
import { REPLICAS_MAX } from '../model/limits.ts'
import type { NodeFinding } from '../model/problems.ts'
import {
  bestSpreadGain,
  brokersWithoutRack,
  isRackGain,
  offersChoice,
  replicaLimit,
  topologyOf,
} from '../model/replica-spread.ts'
import { starvedFinding } from '../model/vitals.ts'

/** The most topics or brokers that one finding names. */
const NAMES_MAX = 5

type Health = Pick<BrokerHealth, 'replicasMax' | 'isDiskFull'>

/**
 * Finds the partitions that have more replicas in one rack or on one host than necessary, and that `cluster balance` would spread better
 * (ADR 114). That depends on the replica limit of every broker.
 */
export function spreadProblems(image: ClusterImage, health: Health): readonly NodeFinding[] {
  const topicsByDomain = crowdedPartitions(image, health)
  const crowded = (['rack', 'host'] as const).flatMap((domain): readonly NodeFinding[] => {
    const { length } = topicsByDomain[domain]
    if (length === 0) return []
    const topics = [...new Set(topicsByDomain[domain])].sort()
    const where = domain === 'rack' ? 'in one rack' : 'on one host'
    return [
      {
        code: 'replicas-not-spread',
        topics: topics.slice(0, NAMES_MAX),
        message: `${plural(length, 'partition')} of ${shortList(topics)} ${length === 1 ? 'has' : 'have'} more replicas ${where} than necessary`,
        advice:
          `The loss of that ${domain} can stop their writes, or lose their records. This happens when brokers are added or move, ` +
          'when replicas are placed while brokers are down, and with manual assignments. Balance the cluster, which moves these replicas.',
        command: 'cluster balance',
      },
    ]
  })
  return [...crowded, ...missingRacks(image)]
}

/** One topic name for each partition that could be spread better, listed by whether it would gain a rack or only a host. */
function crowdedPartitions(image: ClusterImage, health: Health): Record<'rack' | 'host', readonly string[]> {
  const brokers = ordinaryBrokers(image)
  const topology = topologyOf(brokers)
  const found = { rack: [] as string[], host: [] as string[] }
  if (!offersChoice(topology)) return found
  const counts = sharesOf(image).replicas
  const eligible = new Set(
    brokers
      .filter((broker) => isBrokerActive(broker) && mayTakeReplicas(broker))
      .map(({ brokerId }) => brokerId),
  )
  const withFreeCapacity = [...eligible].filter(
    (id) => !health.isDiskFull(id) && counts.total(id) < replicaLimit(health.replicasMax, id),
  )
  for (const { topic, partition } of partitionsOf(image)) {
    if (!mayMove(partition)) continue
    const synchronous = nonObserverReplicas(partition)
    const gain = bestSpreadGain(topology, synchronous, {
      movable: synchronous.filter((id) => eligible.has(id)),
      targets: withFreeCapacity.filter((id) => !partition.observers.includes(id)),
    })
    if (gain > 0) found[isRackGain(gain) ? 'rack' : 'host'].push(topic.name)
  }
  return found
}

/** Whether a balance would consider the partition. A partition with a replica out of sync is reported as a different problem. */
function mayMove(partition: PartitionImage): boolean {
  const { reassignment, leader, replicas, isr } = partition
  return (
    reassignment === null &&
    leader !== null &&
    replicas.length < REPLICAS_MAX &&
    nonObserverReplicas(partition).every((id) => isr.includes(id))
  )
}

/**
 * Reports the brokers without `broker.rack`, if others have one. Without this finding, one forgotten setting would silently switch off both
 * the spread over racks and its check.
 */
function missingRacks(image: ClusterImage): readonly NodeFinding[] {
  const brokers = ordinaryBrokers(image)
  const missing = brokersWithoutRack(brokers).toSorted((a, b) => a - b)
  if (missing.length === 0 || brokers.every(({ rack, cordoned }) => cordoned || rack === null)) return []
  const subject = missing.length === 1 ? `Broker ${missing[0]} has` : `Brokers ${shortList(missing)} have`
  return [
    {
      code: 'rack-missing',
      message: `${subject} no broker.rack, so the racks of the other brokers are ignored when replicas are placed`,
      advice: 'Set broker.rack on every broker and restart it. Then run "vltava cluster balance".',
      command: 'broker list',
    },
  ]
}

function shortList(names: readonly (string | number)[]): string {
  const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : ''
  return `${names.slice(0, NAMES_MAX).join(', ')}${more}`
}

/** Finds the brokers that are starved of CPU time, or that others cannot reach. */
export function* brokerProblems(image: ClusterImage, health: BrokerHealth): Iterable<NodeFinding> {
  for (const { brokerId, url } of ordinaryBrokers(image).filter(isBrokerActive)) {
    if (health.isStarved(brokerId)) yield starvedFinding(brokerId)
    // The witnesses are the brokers that cannot reach this one.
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
