// What the node gives its broker: access to the outside world (which a simulation replaces), the settings, and the broker's identity.
import type { Clock } from '../../base/clock.ts'
import type { BackgroundCompressors, ChecksumsAndCodecs, Hashing } from '../../base/cpu.ts'
import type { Log } from '../../base/log.ts'
import type { Process } from '../../base/process.ts'
import type { Random } from '../../base/random.ts'
import type { ReceiveBuffers } from '../../base/receive-buffers.ts'
import type { StoreSettings } from '../../core/metadata/settings/current-settings.ts'
import type { ComponentSettings } from '../../core/metadata/settings/node-settings.ts'
import type { ConfigEntry } from '../../core/metadata/settings/topic-configs.ts'
import type { Connection } from '../../io/net/connection.ts'
import type { RequestMemoryTracker } from '../../io/net/transport.ts'
import type { OpenObjectStore } from '../../io/object-storage/store/object-store.ts'
import type { FileSystem } from '../../io/storage/files/file-system.ts'
import type { LogScrubSettings } from '../../io/storage/partition-log/log-scrub.ts'
import type { AdvertisedListeners, ClientListener } from '../../model/broker-addresses.ts'
import type { IncarnationId, NodeId } from '../../model/ids.ts'
import type { MemoryUse } from '../../model/memory-budgets.ts'

export interface BrokerEnvironment {
  readonly clock: Clock
  readonly random: Random
  readonly cpu: ChecksumsAndCodecs
  /** Absent on virtual time. */
  readonly backgroundCompressors?: BackgroundCompressors
  readonly hashing: Hashing
  readonly log: Log
  readonly process: Process
  readonly fileSystem?: Pick<FileSystem, 'identify'>
  /** Names the user and the remedy for an error of a file in the data directory; null if it has none. */
  readonly explainFileError?: (error: unknown) => string | null
  readonly openObjectStore?: OpenObjectStore
  /** The memory budget and the buffers for requests; absent without real sockets. */
  readonly listenerCapacity?: {
    readonly memoryPool: RequestMemoryTracker & { readonly memory?: MemoryUse }
    readonly receiveBuffers?: ReceiveBuffers
  }
}

/** The settings from node-settings.ts, plus derived ones. Some are dynamic, so read them at each use. */
export interface BrokerSettings extends ComponentSettings<'broker'> {
  readonly controllerRequestTimeoutMs: number
  /** The timeout of a request that the other node can serve without a write. */
  readonly roundTripTimeoutMs: number
  /** Well below the session timeout, so that a broker can retry with a new controller before its session expires. */
  readonly heartbeatTimeoutMs: number
  /** How long a replica serves clients after its leader was last confirmed. */
  readonly leaderLeaseMs: number
  /** `queued.max.response.bytes`, or a default derived from the memory limit. */
  readonly responsesMaxBytes: number
  readonly autoCreatesTopics: boolean
  /** `group.share.persist.deliveries`: whether a queue stores each delivery of a job before it sends the job to the worker. */
  readonly persistsDeliveries: boolean
  /**
   * The defaults for topic configs in this broker's own configuration. The broker only reports them to the controller, and applies the
   * defaults that the metadata has.
   */
  readonly topicDefaults: readonly ConfigEntry[]
  readonly scrub: LogScrubSettings
  readonly cleaner: CleanerSettings
  readonly groups: GroupSettings
  readonly transactions: TransactionSettings
  readonly backup: ComponentSettings<'backup'>
  readonly timers: ComponentSettings<'timers'>
  readonly remote: ComponentSettings<'remote'> & StoreSettings
}

export type CleanerSettings = ComponentSettings<'cleaner'>
export type GroupSettings = ComponentSettings<'groups'>
export type TransactionSettings = ComponentSettings<'transactions'>

/** Returns an authenticated connection to a node, possibly this one. Reuses an open connection. */
export type ConnectPeer = (nodeId: NodeId, url: string | null) => Promise<Connection>

/** A native listener of this broker. */
export interface OwnListener extends ClientListener {
  readonly url: string
  /** Whether `url` was guessed and may not work for every client. If so, each client gets back the URL that it dialed. */
  readonly isGuess: boolean
}

export interface BrokerIdentity {
  readonly nodeId: NodeId
  readonly incarnationId: IncarnationId
  /** The advertised URL of the inter-broker listener. */
  readonly url: string
  readonly nativeListeners?: readonly OwnListener[]
  readonly rack: string | null
  readonly host?: string | undefined
  readonly kafkaAddress?: string | null
  /** The named listeners to record in the metadata. */
  readonly listeners?: AdvertisedListeners | null
}
