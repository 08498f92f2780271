// The first step in building a broker (see wiring.ts): the components that talk to the controller and to other brokers.
// They register the broker, fetch the metadata, and keep the lease, which is the time for which a replica may serve clients
// after its leader was last confirmed. Nothing is sent until the broker starts.
//
// The prober finds out which other brokers this one cannot reach, and the heartbeats report that. `late.get()` returns the finished broker,
// so that a callback can use a component that is built later.
import { type ClusterImage, isBrokerUnfenced } from '../core/metadata/cluster-image.ts'
import { BrokerLifecycle, type PreviousRun } from './cluster/broker-lifecycle.ts'
import { type ControllerAddress, ControllerChannel, knownControllers } from './cluster/controller-channel.ts'
import { LeaseKeeper } from './cluster/lease-keeper.ts'
import { MetadataFollower } from './cluster/metadata-follower.ts'
import { PeerProber } from './cluster/peer-prober.ts'
import { Peers } from './cluster/peers.ts'
import type { BrokerContext } from './feature/broker-feature.ts'
import type { BrokerNodeOptions, LateBinding } from './wiring.ts'

export interface ConnectedBroker
  extends BrokerNodeOptions,
    Pick<BrokerContext, 'nodeId' | 'peers' | 'brokerEpoch' | 'newestImage'> {
  readonly controllerChannel: ControllerChannel
  readonly lease: LeaseKeeper
  readonly metadataFollower: MetadataFollower
  readonly prober: PeerProber
  readonly lifecycle: BrokerLifecycle
  readonly previousRun: PreviousRun
}

export function connectToCluster(options: BrokerNodeOptions, late: LateBinding): ConnectedBroker {
  const { environment, settings, identity, tasks, connectPeer } = options
  const { clock, log } = environment
  const { nodeId } = identity
  const peers = new Peers({ clock, connectPeer, newestImage: () => late.get().metadataFollower.image })
  const controllerChannel = new ControllerChannel({
    ...options,
    knownControllers: () => controllersToAsk(options, late.get().metadataFollower.image),
    roundTripTimeoutMs: settings.roundTripTimeoutMs,
  })
  const prober = new PeerProber({
    timeoutMs: settings.roundTripTimeoutMs,
    tasks,
    log,
    peers,
    brokerIds: () =>
      [...late.get().registry.appliedImage.brokers.values()]
        .filter((broker) => isBrokerUnfenced(broker) && broker.brokerId !== nodeId && !broker.isStandby)
        .map(({ brokerId }) => brokerId),
    onReachabilityChanged: () => late.get().lifecycle.heartbeatNow(),
  })
  const lease = new LeaseKeeper({
    nodeId,
    clock,
    peers,
    tasks: tasks.child(),
    durationMs: settings.leaderLeaseMs,
    maximalIsrOf: ({ topicId, partition }) => {
      const { registry } = late.get()
      return registry.find(registry.keyOf(topicId, partition))?.leader?.stateMachine.isr.maximalIsr
    },
  })
  const metadataFollower = new MetadataFollower({
    nodeId,
    checkpoint: options.metadataCheckpoint,
    environment,
    controllerChannel,
    tasks: tasks.child(),
    onFetched: (offset, requestedAtMs) => lease.onMetadataFetched(offset, requestedAtMs),
    onImage: (change) => late.get().events.onImageFetched(change),
  })
  const previousRun = readPreviousRun(options)
  const lifecycle = new BrokerLifecycle({
    ...options,
    controllerChannel,
    tasks: tasks.child(),
    prober,
    previousRun,
    image: () => metadataFollower.image,
    registry: () => late.get().registry,
    appliedMetadata: () => options.metadataCheckpoint.position ?? undefined,
    standbyReport: () => late.get().standby.keeper.report,
  })
  const parts = { nodeId, peers, controllerChannel, prober, lease, metadataFollower, lifecycle, previousRun }
  return {
    ...options,
    ...parts,
    brokerEpoch: () => lifecycle.brokerEpoch,
    newestImage: () => metadataFollower.image,
  }
}

/**
 * Reads from the data directory how the broker's previous run ended. `mayBeRolledBack` means that the logs may be older than the controller
 * believes, as after a disk was restored from a snapshot. Call this before the broker registers, because the registration replaces the
 * directory's broker epoch.
 */
function readPreviousRun({ directory, metadataCheckpoint }: BrokerNodeOptions): PreviousRun {
  const { directoryId, lastBrokerEpoch: brokerEpoch } = directory
  const cleanShutdown = brokerEpoch !== null && directory.cleanShutdownBrokerEpoch === brokerEpoch
  const mayBeRolledBack = !cleanShutdown || directory.hadUnconfirmedLogs
  const appliedMetadata = metadataCheckpoint.position ?? undefined
  return { directoryId, brokerEpoch, cleanShutdown, mayBeRolledBack, appliedMetadata }
}

/**
 * The controllers that the broker tries. A broker starts without metadata, and the active controller may be a voter that its configuration
 * does not list. So the metadata of the node's own controller supplies the voters while it is newer than what the broker has fetched.
 */
function controllersToAsk(options: BrokerNodeOptions, fetched: ClusterImage): readonly ControllerAddress[] {
  const own = options.controllerImage()
  return knownControllers(options.voters, own && own.metadataOffset > fetched.metadataOffset ? own : fetched)
}
