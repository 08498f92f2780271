// What the parts of one running node share. It exists from the moment when the data directory is open.

import type { BrokerNode } from '../broker/broker-node.ts'
import type { ControllerNode } from '../controller/controller-node.ts'
import type { ClusterImage } from '../core/metadata/cluster-image.ts'
import type { MemoryNetwork } from '../io/net/memory-transport.ts'
import type { LogDirectory } from '../io/storage/log-directory.ts'
import type { IncarnationId, NodeId } from '../model/ids.ts'
import type { BootstrapAdmin } from './bootstrap-admin.ts'
import type { NodeConfig } from './config.ts'
import type { Environment } from './node-environment.ts'
import type { SecuredNetwork } from './node-security.ts'

/** The node's address on its `loopback` network. */
export const LOOPBACK_URL = 'ws://self:1'

/** A role is null until it has been constructed, and stays null if the node does not have it. */
export interface Roles {
  readonly broker: BrokerNode | null
  readonly controller: ControllerNode | null
}

export interface NodeContext {
  /** Its transport applies the node's TLS settings. */
  readonly environment: Environment
  readonly config: NodeConfig
  readonly software: string
  readonly nodeId: NodeId
  readonly incarnationId: IncarnationId
  readonly secret: Uint8Array
  /** Whether the node has made up its secret, so that no other node can prove it. */
  readonly isSecretGenerated: boolean
  /** The timeout for a connection to another node. A node that drops packets delays the start by this long. */
  readonly connectTimeoutMs: number
  readonly directory: LogDirectory
  /** null on a simulated network. */
  readonly network: SecuredNetwork | null
  /** An in-memory network on which the node reaches itself, as a combined node does its own controller. */
  readonly loopback: MemoryNetwork
  readonly bootstrapAdmin: BootstrapAdmin | null
  readonly roles: Roles
}

/** The newest metadata of the node's roles; null until they exist. */
export function newestImageOf({ broker, controller }: Roles): ClusterImage | null {
  if (broker === null || controller === null) return (broker ?? controller)?.image ?? null
  return broker.image.metadataOffset > controller.image.metadataOffset ? broker.image : controller.image
}
