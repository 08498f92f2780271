// What the parts of the controller role share. `ControllerContext` exists from the node's start, and `VoterContext` once the node knows its
// cluster.

import type { TaskScope } from '../base/async/task-scope.ts'
import type { Clock } from '../base/clock.ts'
import type { ChecksumsAndCodecs } from '../base/cpu.ts'
import type { Log } from '../base/log.ts'
import type { Process } from '../base/process.ts'
import type { Random } from '../base/random.ts'
import type { AuthorizerConfig } from '../core/metadata/decisions/decide-access.ts'
import type { InitialClusterConfig } from '../core/metadata/decisions/decide-cluster.ts'
import type { ComponentSettings } from '../core/metadata/settings/node-settings.ts'
import type { Connection, PeerIdentity } from '../io/net/connection.ts'
import { type FileSystem, joinPath } from '../io/storage/files/file-system.ts'
import type { LogDirectory } from '../io/storage/log-directory.ts'
import { VltavaError } from '../model/errors.ts'
import type { ClusterId, DirectoryId, IncarnationId, NodeId } from '../model/ids.ts'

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

/** Returns an authenticated connection to another node, opening it if needed. A configured address overrides `url`. */
export type ConnectPeer = (nodeId: NodeId, url?: string | null) => Promise<Connection>

/**
 * The nodes that connect to this node. Its configured voter list may be outdated, so that its probes miss an existing cluster. But the
 * nodes of that cluster keep dialing each of their voters, and such a connection keeps this node from founding a second cluster.
 */
interface Callers {
  /** An authenticated node that has connected as a member of a cluster, if there was one. */
  readonly member: () => { readonly nodeId: NodeId; readonly clusterId: ClusterId | null } | null
  /** Whether this node waits briefly for such a connection before it founds a cluster. */
  readonly areAwaited: boolean
}

export interface ControllerContext extends ControllerEnvironment {
  readonly tasks: TaskScope
  readonly settings: ControllerSettings
  readonly authorizer: AuthorizerConfig
  readonly nodeId: NodeId
  readonly incarnationId: IncarnationId
  /** This node's advertised URL; null if the other nodes have it in their configuration. */
  readonly url: string | null
  /** The controllers in controller.quorum.voters, including this node. */
  readonly configuredVoters: readonly NodeId[]
  readonly directory: LogDirectory
  readonly connectPeer: ConnectPeer
  readonly callers?: Callers
}

/** The context of a running member of the quorum. Its `tasks` are cancelled when the member stops. */
export interface VoterContext extends ControllerContext {
  /** The directory id under which the quorum knows this node. */
  readonly directoryId: DirectoryId
  /** Whether the directory joined as a learner and has had no vote that the metadata does not record, so that auto-join may give it one. */
  readonly isNewcomer: boolean
  /** The cluster's id and its initial voters, which never change. The first active controller writes them into the metadata log. */
  readonly formation: InitialClusterConfig
  readonly initialVoters: readonly NodeId[]
}

/** How long a request without its own timeout waits for its records to be committed. */
export const COMMAND_TIMEOUT_MS = 2_000

/** Defense in depth: the API definitions already restrict broker requests to authenticated cluster nodes (SEC-31). */
export function peerIdentity({ identity }: Connection): PeerIdentity {
  if (identity !== null) return identity
  throw new VltavaError('CLUSTER_AUTHORIZATION_FAILED')
}

export function metadataPathOf({ path }: { readonly path: string }): string {
  return joinPath(path, 'metadata')
}
