// What the steps that build a broker have in common. `BrokerNode` calls `connectToCluster`, `hostPartitions` and `addFeatures` in
// that order, and each step returns the object that it got, with its own components added.
//
// A few components also call one that is built after them. They reach it through `LateBinding`, so `LateParts` lists every
// reference that runs against the order of construction.

import { assert } from '../base/assert.ts'
import type { TaskScope } from '../base/async/task-scope.ts'
import type { ClusterImage } from '../core/metadata/cluster-image.ts'
import type { CurrentSettings } from '../core/metadata/settings/current-settings.ts'
import type { MetadataCheckpoint } from '../io/storage/directory/metadata-checkpoint.ts'
import type { LogDirectory } from '../io/storage/log-directory.ts'
import type { Vitals } from '../model/vitals.ts'
import type { SecurityServices } from '../security/guard.ts'
import type { BrokerLifecycle } from './cluster/broker-lifecycle.ts'
import type { ControllerAddress } from './cluster/controller-channel.ts'
import type { ConnectViaRelay } from './cluster/controller-relay.ts'
import type { ImageChange, MetadataFollower } from './cluster/metadata-follower.ts'
import type {
  BrokerEnvironment,
  BrokerIdentity,
  BrokerSettings,
  ConnectPeer,
} from './common/broker-environment.ts'
import type { RemoteStorage } from './object-storage/remote-storage.ts'
import type { PartitionRegistry } from './partition/partition-registry.ts'
import type { PointGuard } from './partition/point-guard.ts'
import type { QueueRetention } from './queues/queue-retention.ts'
import type { StandbyFeature } from './standby/standby-feature.ts'
import type { TimerCoordinator } from './timers/timer-coordinator.ts'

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

/** The events that concern components of several steps. `handleEvents` (broker-events.ts) passes them on. */
export interface BrokerEvents {
  /** The controller has sent newer metadata, which the partitions have yet to apply. */
  onImageFetched(change: ImageChange): void
  /** Clients see the metadata image `after` from now on. */
  onImagePublished(before: ClusterImage, after: ClusterImage): void
  /** A replica has taken or left a role between two images. */
  onRolesChanged(): void
  /** A log has turned out to be corrupt. */
  onCorruption(): void
  /** The node has sidelined itself because of its disk, or has returned, or the fault has changed. */
  onVitalsChanged(): void
  /** The periodic check for lagging followers is about to run. */
  onTick(): void
}

/** Each member is called by a component that must be built before it. Add one only if no order of construction avoids that. */
export interface LateParts {
  /**
   * The controller channel and the peers take addresses from this follower's image. The follower needs that channel, and it
   * renews the lease, which needs the peers.
   */
  readonly metadataFollower: Pick<MetadataFollower, 'image'>
  /** The peer prober requests a heartbeat when its findings change, and the lifecycle needs the prober to report them. */
  readonly lifecycle: Pick<BrokerLifecycle, 'heartbeatNow'>
  /**
   * The lease, the heartbeats, the prober, the throttles, the lag check and the reads from the object store all look at the
   * registry. Its partitions need those components in turn.
   */
  readonly registry: PartitionRegistry
  /** Retention asks the queues which records they still need. The queues need the clock check, which is built with retention. */
  readonly queueRetention: QueueRetention
  /** The transactions feature reports each appended marker to the timers, which publish their records in transactions. */
  readonly timers: Pick<TimerCoordinator, 'onMarker'>
  /**
   * Heartbeats carry a standby's report, and the followers' throttle asks whether a standby is still making its first copy. The
   * standby feature needs the partitions.
   */
  readonly standby: Pick<StandbyFeature, 'keeper'>
  /**
   * Reads report damaged objects to the remote storage, and retention passes it the tiered partitions. The remote storage needs
   * the partitions and the queues.
   */
  readonly remote: RemoteStorage
  /** Components of all three steps raise these events, and the handlers call components of all three. */
  readonly events: BrokerEvents
}

/** Holds the `LateParts` once the whole broker is built. So a callback may call `get`, but a constructor must not. */
export class LateBinding {
  #parts: LateParts | null = null

  get(): LateParts {
    assert(this.#parts !== null, 'a late part of the broker was used before the broker was built')
    return this.#parts
  }

  bind(parts: LateParts): void {
    this.#parts = parts
  }
}
