// What all components of a broker share: its identity, settings, data directory, metadata and connections to other nodes.
//
// The components that are built from this context are not fields of it. One that needs another gets it as a parameter, or from a context
// that extends this one:
// - `RoleContext` is for the leader or follower of a single partition. It adds the replication helpers that all partitions share.
// - `HostingContext` is for code that works with all of the broker's partitions, such as request handlers. It adds their registry.
// - `FeatureContext` is the `HostingContext` of a feature, a part of the broker with its own handlers and background tasks.
import type { TaskScope } from '../../base/async/task-scope.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { CurrentSettings } from '../../core/metadata/settings/current-settings.ts'
import type { MetadataCheckpoint } from '../../io/storage/directory/directory-identity.ts'
import type { LogDirectory } from '../../io/storage/log-directory.ts'
import type { BrokerEpoch, DirectoryId, NodeId } from '../../model/ids.ts'
import type { MetadataPosition } from '../../model/metadata-lineage.ts'
import type { Vitals } from '../../model/vitals.ts'
import type { SecurityServices } from '../../security/guard.ts'
import { BrokerCounters } from '../common/broker-counters.ts'
import type {
  BrokerEnvironment,
  BrokerIdentity,
  BrokerSettings,
  ConnectPeer,
} from '../common/broker-environment.ts'
import type { PointGuard } from '../common/point-guard.ts'
import { type ControllerAddress, ControllerChannel, knownControllers } from './controller-channel.ts'
import type { ConnectViaRelay } from './controller-relay.ts'
import { Peers } from './peers.ts'

/** What the node gives its broker. */
export interface BrokerNodeOptions {
  readonly environment: BrokerEnvironment
  /** The broker stops this scope when it stops. */
  readonly tasks: TaskScope
  readonly settings: BrokerSettings
  /** The broker applies dynamic config changes to these settings. */
  readonly currentSettings: CurrentSettings
  /** Authentication, ACLs and quotas. The broker feeds it each metadata image. */
  readonly guard: SecurityServices
  readonly identity: BrokerIdentity
  readonly directory: LogDirectory
  /**
   * What the node finds out about its own disk and CPU time. `sidelined` is null unless its disk is much worse than those of its peers, in
   * which case the node gives up its leaderships and its places in the ISRs where it can.
   */
  readonly vitals: { readonly report: Vitals; readonly sidelined: Vitals['sidelined'] }
  readonly metadataCheckpoint: MetadataCheckpoint
  /** On a standby (a node that copies every partition for disaster recovery), protects the records that a recovery would need. */
  readonly pointGuard: PointGuard
  /** The metadata of this node's own controller, which applies only entries that it has fsynced. null without a controller. */
  readonly controllerImage: () => ClusterImage | null
  /** The controllers that the node's configuration lists. */
  readonly voters: readonly Omit<ControllerAddress, 'isVoter'>[]
  readonly connectPeer: ConnectPeer
  /** Connects to a node through another node, for when the active controller cannot be reached directly. */
  readonly connectVia: ConnectViaRelay
  /**
   * Whether the broker writes the cluster id to the data directory. On a combined node only the controller does, because a node
   * that finds a cluster id but no Raft state assumes that it lost its vote, and joins under a new identity.
   */
  readonly adoptsClusterId: boolean
}

/** The ways into components that are built after the context, so no constructor may call them. */
interface LateBound {
  /** null until the broker has registered. */
  readonly brokerEpoch: () => BrokerEpoch | null
  /** The metadata image that the partitions have applied, which is also the one that clients see. */
  readonly image: () => ClusterImage
  /** The newest image from the controller. It is briefly ahead of `image` while partitions change their roles. */
  readonly newestImage: () => ClusterImage
  /** Sends the next heartbeat at once. Call it when anything that heartbeats report has changed. */
  readonly heartbeatNow: () => void
}

export interface BrokerContext extends BrokerNodeOptions, LateBound {
  readonly nodeId: NodeId
  readonly previousRun: PreviousRun
  readonly peers: Peers
  readonly controllerChannel: ControllerChannel
  readonly counters: BrokerCounters
}

/** What the data directory said at startup about the last run of this broker. */
interface PreviousRun {
  readonly directoryId: DirectoryId
  readonly brokerEpoch: BrokerEpoch | null
  readonly cleanShutdown: boolean
  /**
   * Whether any log may be an old copy, as on a disk that was restored from a snapshot. That is so if the last run did not stop cleanly,
   * because such a disk looks like one after a crash. It is also so if the last run stopped with such a log that no other
   * replica had vouched for yet (`hadUnconfirmedLogs`).
   */
  readonly mayBeRolledBack: boolean
  /** The latest committed metadata that the broker has seen. A controller that lacks it refuses the registration. */
  readonly appliedMetadata?: MetadataPosition | undefined
}

export function createBrokerContext(options: BrokerNodeOptions, late: LateBound): BrokerContext {
  const { environment, identity, connectPeer } = options
  return {
    ...options,
    ...late,
    nodeId: identity.nodeId,
    previousRun: readPreviousRun(options),
    peers: new Peers(environment.clock, connectPeer, late.newestImage),
    controllerChannel: new ControllerChannel(options, () => controllersToAsk(options, late.newestImage())),
    counters: new BrokerCounters(),
  }
}

/** Must run before the broker registers, because the registration replaces the broker epoch of the data directory. */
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
