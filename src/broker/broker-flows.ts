import type { Guard } from '../guard/guard.ts'
import type { ClusterImage } from '../metadata/cluster-image.ts'
import type { NodeId } from '../model/ids.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../protocol/api.ts'
import type { describeConfigs } from '../protocol/configs.ts'
import type { LogDirectory } from '../storage/log-directory.ts'
import type { BrokerEnvironment, BrokerSettings } from './common/broker-environment.ts'
import type { GroupCoordinator } from './coordinator/group-coordinator.ts'
import type { ConsumerFetch } from './fetch/consumer-fetch.ts'
import type { LeaderDoubts } from './following/leader-doubts.ts'
import type { PartitionRegistry } from './partition/partition-registry.ts'
import type { DeleteRecordsFlow } from './requests/delete-records-flow.ts'
import type { DescribeReplicasFlow } from './requests/describe-replicas-flow.ts'
import type { ListOffsetsFlow } from './requests/list-offsets-flow.ts'
import type { ProduceFlow } from './requests/produce-flow.ts'
import type { ProducerIdFlow } from './requests/producer-id-flow.ts'

/** All that a broker does for clients, in plain values. The native listener and the Kafka listener call the same instances. */
export interface BrokerFlows {
  readonly nodeId: NodeId
  readonly environment: BrokerEnvironment
  readonly settings: BrokerSettings
  /** The cluster as the hosted partitions know it now. */
  readonly image: ClusterImage
  /** Ahead of `image` for a moment, while the partitions take their roles. */
  readonly newestImage: ClusterImage
  readonly registry: PartitionRegistry
  readonly directory: LogDirectory
  readonly guard: Guard
  readonly groups: GroupCoordinator
  readonly leaderDoubts: LeaderDoubts
  readonly produce: ProduceFlow
  readonly producerIds: ProducerIdFlow
  readonly fetch: ConsumerFetch
  readonly listOffsets: ListOffsetsFlow
  readonly describeReplicas: DescribeReplicasFlow
  readonly deleteRecords: DeleteRecordsFlow
  describeConfigs(request: RequestOf<typeof describeConfigs>): ResponseOf<typeof describeConfigs>
  /** Asks the active controller; see `forwardToController`. The request must keep the bounds of its schema. */
  forward<A extends AnyApi>(api: A, request: RequestOf<A>): Promise<ResponseOf<A>>
}
