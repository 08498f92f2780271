import { type ClusterImage, isBrokerActive } from '../../metadata/cluster-image.ts'
import type { BrokerEpoch, MetadataOffset, NodeId } from '../../model/ids.ts'
import type { ControllerChannel } from '../cluster/controller-channel.ts'
import type { Peers } from '../cluster/peers.ts'
import type { BrokerEnvironment, BrokerSettings } from '../common/broker-environment.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { ClockCheck } from '../upkeep/clock-check.ts'

/** What the components for tiering, backups and restores get from their broker. */
export interface RemoteContext {
  readonly nodeId: NodeId
  readonly environment: BrokerEnvironment
  readonly settings: BrokerSettings
  readonly registry: PartitionRegistry
  readonly controllerChannel: Pick<ControllerChannel, 'request'>
  readonly clockCheck: Pick<ClockCheck, 'now'>
  readonly brokerEpoch: () => BrokerEpoch | null
  readonly peers: Peers
  /** The image that the partitions have applied. */
  readonly image: () => ClusterImage
  /** Briefly ahead of `image` while partitions change their roles. */
  readonly newestImage: () => ClusterImage
  /** Resolves to an applied image with every change that was committed before the call. Rejects without a quorum. */
  readonly freshImage: () => Promise<ClusterImage>
  /** Resolves when `image` has reached the offset, or after the timeout. */
  readonly whenApplied: (offset: MetadataOffset, timeoutMs: number) => Promise<void>
}

/** Cluster-wide tasks run on the active broker with the lowest id. With stale metadata, two brokers can believe to be it. */
export function isChoreBroker({ brokers }: ClusterImage, nodeId: NodeId): boolean {
  if (!isBrokerActive(brokers.get(nodeId))) return false
  return ![...brokers.values()].some((broker) => broker.brokerId < nodeId && isBrokerActive(broker))
}
