import type { Clock } from '../base/clock.ts'
import type { ChecksumsAndCodecs } from '../base/cpu.ts'
import type { Log } from '../base/log.ts'
import type { Process } from '../base/process.ts'
import type { Random } from '../base/random.ts'
import type { ComponentSettings } from '../core/metadata/settings/node-settings.ts'
import type { ResponseOf } from '../formats/protocol/api.ts'
import type { Connection } from '../io/net/connection.ts'
import type { FileSystem } from '../io/storage/files/file-system.ts'
import type { LogDirectory } from '../io/storage/log-directory.ts'
import type { NodeId } from '../model/ids.ts'

export interface ControllerEnvironment {
  readonly clock: Clock
  readonly random: Random
  readonly fileSystem: FileSystem
  readonly cpu: ChecksumsAndCodecs
  readonly log: Log
  readonly process: Process
}

/** The controller's settings from src/core/metadata/settings/node-settings.ts. Each field is a getter for the current value. */
export type ControllerSettings = ComponentSettings<'controller'> & {
  /** The value of auto.finalize. */
  readonly autoFinalize: string
}

export type ControllerDirectory = Pick<
  LogDirectory,
  | 'path'
  | 'directoryId'
  | 'clusterId'
  | 'adoptClusterId'
  | 'raiseMetadataVersion'
  | 'openMetadataLog'
  | 'forgetMetadataLog'
>

/** Returns an authenticated connection to another node, opening it if needed. A configured address overrides `url`. */
export type ConnectPeer = (nodeId: NodeId, url?: string | null) => Promise<Connection>

export type Reply<A> = Promise<{ readonly body: ResponseOf<A> }>

/** How long a request without its own timeout waits for its records to be committed. */
export const COMMAND_TIMEOUT_MS = 2_000
