import type { Guard } from '../guard/guard.ts'
import type { ClusterImage } from '../metadata/cluster-image.ts'
import type { NodeId } from '../model/ids.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../protocol/api.ts'
import type { describeConfigs } from '../protocol/configs.ts'
import type { LogDirectory } from '../storage/log-directory.ts'
import type { BrokerEnvironment, BrokerSettings } from './common/broker-environment.ts'
import type { GroupCoordinator } from './coordinator/group-coordinator.ts'
import type { ConsumerFetch } from './fetch/consumer-fetch.ts'
import type { MetadataDelay } from './following/metadata-delay.ts'
import type { PartitionRegistry } from './partition/partition-registry.ts'
import type { DeleteRecordsFlow } from './requests/delete-records-flow.ts'
import type { DescribeReplicasFlow } from './requests/describe-replicas-flow.ts'
import type { ListOffsetsFlow } from './requests/list-offsets-flow.ts'
import type { ProduceFlow } from './requests/produce-flow.ts'
import type { ProducerIdFlow } from './requests/producer-id-flow.ts'

/** The broker's request handlers and state, independent of the wire protocol. The native and Kafka listeners share them. */
export interface BrokerFlows {
  readonly nodeId: NodeId
  readonly environment: BrokerEnvironment
  readonly settings: BrokerSettings
  /** The metadata image that clients see. */
  readonly image: ClusterImage
  /** The newest metadata image; briefly ahead of `image` while partitions change their roles. */
  readonly newestImage: ClusterImage
  readonly registry: PartitionRegistry
  readonly directory: LogDirectory
  readonly guard: Guard
  readonly groups: GroupCoordinator
  readonly metadataDelay: MetadataDelay
  readonly produce: ProduceFlow
  readonly producerIds: ProducerIdFlow
  readonly fetch: ConsumerFetch
  readonly listOffsets: ListOffsetsFlow
  readonly describeReplicas: DescribeReplicasFlow
  readonly deleteRecords: DeleteRecordsFlow
  describeConfigs(request: RequestOf<typeof describeConfigs>): ResponseOf<typeof describeConfigs>
  /** Forwards a request to the active controller. The request must be within the limits of its schema. */
  forward<A extends AnyApi>(api: A, request: RequestOf<A>): Promise<ResponseOf<A>>
}
