// The broker's request handlers and state, in a form that does not depend on the wire protocol. The native listener and the Kafka
// listener both call them, so that a request has the same effect through either.
import type { ClusterImage } from '../core/metadata/cluster-image.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../formats/protocol/api.ts'
import type { describeConfigs } from '../formats/protocol/configs.ts'
import type { WholeBroker } from './add-features.ts'
import { beforeRecordDeletion, beforeTopicDeletion } from './erasure/marker-deletion.ts'
import { ConsumerFetch } from './fetch/consumer-fetch.ts'
import { FailoverMetadataDelay } from './following/failover-metadata-delay.ts'
import { DeleteRecordsHandler } from './requests/delete-records-flow.ts'
import { describeResourceConfigs } from './requests/describe-configs.ts'
import { DescribeReplicasHandler } from './requests/describe-replicas-flow.ts'
import { forwardToController } from './requests/forward-to-controller.ts'
import { IndexBackpressure } from './requests/index-backpressure.ts'
import { ProduceHandler } from './requests/produce-flow.ts'

type CorePart = 'nodeId' | 'environment' | 'settings' | 'directory' | 'guard' | 'peers' | 'lease' | 'registry'
type FeaturePart = 'groups' | 'transactions' | 'markers' | 'abortHangingTransaction' | 'shares' | 'timers'

export interface BrokerServices
  extends Pick<WholeBroker, CorePart | FeaturePart | 'producerIds' | 'listOffsets'> {
  /** The metadata image that clients see. */
  readonly image: ClusterImage
  /** The newest metadata image; briefly ahead of `image` while partitions change their roles. */
  readonly newestImage: ClusterImage
  /** Delays Kafka's Metadata responses during a failover, until the new leader is known. */
  readonly metadataDelay: FailoverMetadataDelay
  readonly produce: ProduceHandler
  readonly fetch: ConsumerFetch
  readonly describeReplicas: DescribeReplicasHandler
  readonly deleteRecords: DeleteRecordsHandler
  describeConfigs(request: RequestOf<typeof describeConfigs>): ResponseOf<typeof describeConfigs>
  /** Forwards a request to the active controller. The request must be within the limits of its schema. */
  forward<A extends AnyApi>(api: A, request: RequestOf<A>): Promise<ResponseOf<A>>
}

/** @param requireMetadata throws while the broker is starting */
export function createServices(broker: WholeBroker, requireMetadata: () => void): BrokerServices {
  const { nodeId, environment, currentSettings, tasks, controllerChannel, newestImage, whenApplied } = broker
  const { registry, fetchers, counters, budget, metadataWaiters, verifier, timers, remote } = broker
  const { clock } = environment
  const { readBuffers } = broker.directory
  const image = (): ClusterImage => registry.appliedImage
  const backpressure = new IndexBackpressure({ environment, registry, indexes: broker.keyIndexes })
  return {
    // This supplies the members that `BrokerServices` picks from the broker.
    ...broker,
    get image() {
      return registry.appliedImage
    },
    get newestImage() {
      return newestImage()
    },
    metadataDelay: new FailoverMetadataDelay({
      clock,
      disconnectedLeaders: () => fetchers.connectionLostAtMsByLeader,
      images: () => ({ applied: image(), newest: newestImage() }),
      isStopped: () => tasks.isStopped,
      waitForNextImage: (timeoutMs) =>
        metadataWaiters.waitUntilReached(image().metadataOffset + 1, timeoutMs),
    }),
    produce: new ProduceHandler({
      environment,
      registry,
      counters,
      verifier,
      converters: { timers },
      backpressure,
    }),
    fetch: new ConsumerFetch({ environment, registry, counters, budget, tasks, readBuffers }),
    describeReplicas: new DescribeReplicasHandler({ registry }),
    deleteRecords: new DeleteRecordsHandler({
      environment,
      registry,
      commitLogStart: (partition, offset) => remote.tiering.commitLogStart(partition, offset),
      beforeDeletion: (partition, offset, timeoutMs) =>
        beforeRecordDeletion(broker, partition, offset, timeoutMs),
    }),
    describeConfigs: (request) => {
      requireMetadata()
      return describeResourceConfigs({ nodeId, image: image(), currentSettings }, request)
    },
    forward: (api, request) =>
      forwardToController(api, request, {
        clock,
        controllerChannel,
        whenApplied,
        image,
        beforeForwarding: () => beforeTopicDeletion(broker, api, request),
        hasStoreCheckFailed: () => remote.probe.hasFailed,
        requireStore: () => remote.probe.requireReady(),
      }),
  }
}
