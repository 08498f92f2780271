import type { ClusterImage } from '../core/metadata/cluster-image.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../formats/protocol/api.ts'
import type { describeConfigs } from '../formats/protocol/configs.ts'
import type { LogDirectory } from '../io/storage/log-directory.ts'
import type { NodeId } from '../model/ids.ts'
import type { SecurityServices } from '../security/guard.ts'
import type { LeaseKeeper } from './cluster/lease-keeper.ts'
import type { Peers } from './cluster/peers.ts'
import type { BrokerEnvironment, BrokerSettings } from './common/broker-environment.ts'
import type { ConsumerFetch } from './fetch/consumer-fetch.ts'
import type { FailoverMetadataDelay } from './following/failover-metadata-delay.ts'
import type { GroupCoordinator } from './groups/group-coordinator.ts'
import type { PartitionRegistry } from './partition/partition-registry.ts'
import type { ShareManager } from './queues/share-manager.ts'
import type { DeleteRecordsHandler } from './requests/delete-records-flow.ts'
import type { DescribeReplicasHandler } from './requests/describe-replicas-flow.ts'
import type { ListOffsetsHandler } from './requests/list-offsets-flow.ts'
import type { ProduceHandler } from './requests/produce-flow.ts'
import type { ProducerIdAllocator } from './requests/producer-id-flow.ts'
import type { TimerCoordinator } from './timers/timer-coordinator.ts'
import type { MarkerWriter } from './transactions/marker-writer.ts'
import type { TransactionCoordinator } from './transactions/transaction-coordinator.ts'
import type { TransactionsFeature } from './transactions/transactions-feature.ts'

/** The broker's request handlers and state, independent of the wire protocol. The native and Kafka listeners share them. */
export interface BrokerServices {
  readonly nodeId: NodeId
  readonly environment: BrokerEnvironment
  readonly settings: BrokerSettings
  /** The metadata image that clients see. */
  readonly image: ClusterImage
  /** The newest metadata image; briefly ahead of `image` while partitions change their roles. */
  readonly newestImage: ClusterImage
  readonly registry: PartitionRegistry
  readonly lease: LeaseKeeper
  readonly directory: LogDirectory
  readonly guard: SecurityServices
  readonly groups: GroupCoordinator
  readonly transactions: TransactionCoordinator
  readonly timers: TimerCoordinator
  readonly shares: ShareManager
  readonly markers: MarkerWriter
  readonly metadataDelay: FailoverMetadataDelay
  readonly produce: ProduceHandler
  readonly producerIds: ProducerIdAllocator
  readonly fetch: ConsumerFetch
  readonly listOffsets: ListOffsetsHandler
  readonly describeReplicas: DescribeReplicasHandler
  readonly deleteRecords: DeleteRecordsHandler
  readonly abortHangingTransaction: TransactionsFeature['abortHangingTransaction']
  describeConfigs(request: RequestOf<typeof describeConfigs>): ResponseOf<typeof describeConfigs>
  readonly peers: Peers
  /** Forwards a request to the active controller. The request must be within the limits of its schema. */
  forward<A extends AnyApi>(api: A, request: RequestOf<A>): Promise<ResponseOf<A>>
}
