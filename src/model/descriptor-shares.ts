// Shares the descriptors of a process between files, connections and the rest. So idle clients cannot take the descriptors that
// partitions need for their files.
import { CONNECTIONS_MAX, NODES_MAX } from './limits.ts'

/**
 * Reserved for Node itself, the log, connections to other nodes, and files outside of the data directory: about 30 are in use.
 */
const RESERVE = 64
/** No broker writes to more files at the same time, so more would not help. */
const FILES_MAX = 8_192
/** A smaller share would not work. The descriptors may then run out. */
const SHARE_MIN = 8
/** One of eight connections is reserved for other nodes, which need one each, and briefly a second one. */
const PEERS_PART = 8

export interface DescriptorShares {
  /** The most open files of the data directory, for any number of partitions. */
  readonly files: number
  /** The most connections of all listeners together. */
  readonly connections: number
  /** The connections among these that are reserved for other nodes. */
  readonly peerConnections: number
}

/**
 * @param descriptorsMax the limit of the process; Infinity without a limit
 * @param clientsMax the connections of clients that fit into its memory
 */
export function shareDescriptors(
  descriptorsMax: number,
  clientsMax: number = CONNECTIONS_MAX,
): DescriptorShares {
  const shared = descriptorsMax - RESERVE
  const files = clamp(Math.floor(shared / 4), FILES_MAX)
  const peersMax = Math.min(Math.floor(clientsMax / (PEERS_PART - 1)), NODES_MAX)
  const connections = clamp(shared - files, clientsMax + peersMax)
  return { files, connections, peerConnections: Math.min(Math.floor(connections / PEERS_PART), NODES_MAX) }
}

function clamp(share: number, max: number): number {
  return Math.max(SHARE_MIN, Math.min(share, max))
}
