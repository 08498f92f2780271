import type { TaskScope } from '../../base/async/task-scope.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { CurrentSettings } from '../../core/metadata/settings/current-settings.ts'
import type { MetadataCheckpoint } from '../../io/storage/directory/directory-identity.ts'
import type { LogDirectory } from '../../io/storage/log-directory.ts'
import type { BrokerEpoch, NodeId } from '../../model/ids.ts'
import type { Vitals } from '../../model/vitals.ts'
import type { SecurityServices } from '../../security/guard.ts'
import { BrokerCounters } from '../common/broker-counters.ts'
import type {
  BrokerEnvironment,
  BrokerIdentity,
  BrokerSettings,
  ConnectPeer,
} from '../common/broker-environment.ts'
import type { PointGuard } from '../partition/point-guard.ts'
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
  /** What the node finds out about its own disk and CPU time. */
  readonly vitals: { readonly report: Vitals; readonly sidelined: Vitals['sidelined'] }
  readonly metadataCheckpoint: MetadataCheckpoint
  /** On a standby, keeps deletion and compaction away from the records that its point needs. */
  readonly pointGuard: PointGuard
  /** The metadata of this node's own controller, which applies only entries that it has fsynced. null without a controller. */
  readonly controllerImage: () => ClusterImage | null
  /** The controllers that the node's configuration lists. */
  readonly voters: readonly Omit<ControllerAddress, 'isVoter'>[]
  readonly connectPeer: ConnectPeer
  readonly connectVia: ConnectViaRelay
  /**
   * Whether the broker writes the cluster id to the data directory. On a combined node only the controller does, because a node
   * that finds a cluster id but no Raft state assumes that it lost its vote, and joins under a new identity.
   */
  readonly adoptsClusterId: boolean
}

export interface BrokerContext extends BrokerNodeOptions {
  readonly nodeId: NodeId
  readonly peers: Peers
  readonly controllerChannel: ControllerChannel
  readonly counters: BrokerCounters
  /** null until the broker has registered. */
  readonly brokerEpoch: () => BrokerEpoch | null
  /** The metadata image that the partitions have applied, which is also the one that clients see. */
  readonly image: () => ClusterImage
  /** The newest image from the controller. It is briefly ahead of `image` while partitions change their roles. */
  readonly newestImage: () => ClusterImage
}

/** @param state reads components that are built later, so no constructor may call it */
export function createBrokerContext(
  options: BrokerNodeOptions,
  state: Pick<BrokerContext, 'brokerEpoch' | 'image' | 'newestImage'>,
): BrokerContext {
  const { environment, identity, settings, connectPeer } = options
  return {
    ...options,
    ...state,
    nodeId: identity.nodeId,
    peers: new Peers({ clock: environment.clock, connectPeer, newestImage: state.newestImage }),
    controllerChannel: new ControllerChannel({
      ...options,
      knownControllers: () => controllersToAsk(options, state.newestImage()),
      roundTripTimeoutMs: settings.roundTripTimeoutMs,
    }),
    counters: new BrokerCounters(),
  }
}

/**
 * The controllers that the broker tries. A broker starts without metadata, and the active controller may be a voter that its configuration
 * does not list. So the metadata of the node's own controller supplies the voters while it is newer than what the broker has fetched.
 */
function controllersToAsk(options: BrokerNodeOptions, fetched: ClusterImage): readonly ControllerAddress[] {
  const own = options.controllerImage()
  return knownControllers(options.voters, own && own.metadataOffset > fetched.metadataOffset ? own : fetched)
}
