// Divides the file descriptor limit between log files and connections, so that idle clients cannot starve the partitions.
import { CONNECTIONS_MAX, NODES_MAX } from './limits.ts'

/** Reserved for Node itself, logging, outgoing peer connections and files outside the data directory; about 30 are used. */
const RESERVED_DESCRIPTORS = 64
/** Upper bound on open log files; no broker writes to more at once. */
const OPEN_LOG_FILES_MAX = 8_192
/** Minimum descriptors for files and for connections, even if that exceeds the process limit. */
const FILES_OR_CONNECTIONS_MIN = 8
/** One in eight connections is reserved for other nodes, which need one each (two while reconnecting). */
const PEER_CONNECTIONS_DIVISOR = 8

interface FileDescriptorLimits {
  /** Maximum open files in the data directory, regardless of the partition count. */
  readonly files: number
  readonly connections: number
  /** How many of `connections` are reserved for other nodes. */
  readonly peerConnections: number
}

/** Splits the descriptor limit (may be Infinity) between files and connections. `clientsMax` clients fit in memory. */
export function splitFileDescriptorLimit(
  descriptorsMax: number,
  clientsMax: number = CONNECTIONS_MAX,
): FileDescriptorLimits {
  const shared = descriptorsMax - RESERVED_DESCRIPTORS
  const files = clamp(Math.floor(shared / 4), OPEN_LOG_FILES_MAX)
  const peersMax = Math.min(Math.floor(clientsMax / (PEER_CONNECTIONS_DIVISOR - 1)), NODES_MAX)
  const connections = clamp(shared - files, clientsMax + peersMax)
  return {
    files,
    connections,
    peerConnections: Math.min(Math.floor(connections / PEER_CONNECTIONS_DIVISOR), NODES_MAX),
  }
}

function clamp(share: number, max: number): number {
  return Math.max(FILES_OR_CONNECTIONS_MIN, Math.min(share, max))
}
