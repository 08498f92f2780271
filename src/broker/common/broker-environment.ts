// This room has the parts that all rooms of the broker share: ports and settings (here), counters, and the error of a partition.
import type { Clock } from '../../base/clock.ts'
import type { Cpu } from '../../base/cpu.ts'
import type { Hashing } from '../../base/hashing.ts'
import type { Log } from '../../base/log.ts'
import type { Process } from '../../base/process.ts'
import type { Random } from '../../base/random.ts'
import type { SettingsOf } from '../../metadata/settings/node-settings.ts'
import type { IncarnationId, NodeId } from '../../model/ids.ts'
import type { Connection } from '../../net/connection.ts'
import type { RequestBytes } from '../../net/transport.ts'
import type { LogScrubSettings } from '../../storage/upkeep/log-scrub.ts'

/** The ports of one broker, one set per run of its process. */
export interface BrokerEnvironment {
  readonly clock: Clock
  readonly random: Random
  readonly cpu: Cpu
  readonly hashing: Hashing
  readonly log: Log
  readonly process: Process
  /** `intake` is the memory budget of requests; absent without real sockets. */
  readonly listenerCapacity?: { readonly intake: RequestBytes }
}

/** Settings of a broker: fields by src/metadata/settings/node-settings.ts, each looked up at every use, and derived ones. */
export interface BrokerSettings extends SettingsOf<'broker'> {
  readonly controllerRequestTimeoutMs: number
  /**
   * The same for a heartbeat: so much shorter than the session that a controller that has gone without a word costs one
   * heartbeat and not the session.
   */
  readonly heartbeatTimeoutMs: number
  /** `queued.max.response.bytes`, or its default for the memory of this process. */
  readonly responsesMaxBytes: number
  readonly autoCreatesTopics: boolean
  readonly scrub: LogScrubSettings
  readonly cleaner: CleanerSettings
  readonly groups: GroupSettings
}

export type CleanerSettings = SettingsOf<'cleaner'>
export type GroupSettings = SettingsOf<'groups'>

/** Opens, or returns the open, authenticated connection to another node (or to this one). */
export type ConnectPeer = (nodeId: NodeId, url: string | null) => Promise<Connection>

export interface BrokerIdentity {
  readonly nodeId: NodeId
  readonly incarnationId: IncarnationId
  /** Where clients and other brokers reach this broker. */
  readonly url: string
  /** Whether that URL may not do for everyone. Then each client is told the one that it dialled. */
  readonly isUrlGuess?: boolean
  /** The failure domain that it shares with other brokers (broker.rack); null: none is named. */
  readonly rack: string | null
  /** host:port of its Kafka listener, for the other brokers to pass on. Default: none. */
  readonly kafkaAddress?: string | null
}
