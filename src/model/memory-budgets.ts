// Divides a node's memory limit among the structures that grow with load. docs/operations.md describes each budget.
import {
  CONNECTIONS_MAX,
  FETCH_SESSION_PARTITIONS_PER_BROKER_MAX,
  REPLICAS_PER_BROKER_MAX,
} from './limits.ts'

const KIB = 1024
const MIB = 1024 * KIB
const NO_MAXIMUM = Number.POSITIVE_INFINITY

/** Resident bytes per item, measured on Node 20 and rounded up. Budgets account for objects at these sizes. */
export const ITEM_BYTES = {
  connection: 20 * KIB,
  /** One hosted replica, including its metadata and its series in /metrics. */
  replica: 24 * KIB,
  /** The promises and timers for one partition in a produce request, excluding its batches. */
  append: 2 * KIB,
  /** A fetch session with its delayed fetch, excluding its partitions. */
  session: 6 * KIB,
  sessionPartition: 768,
  /** A delayed fetch without a session, excluding its partitions. */
  waitingFetch: 4 * KIB,
  /** One partition in a delayed fetch without a session. */
  waitingPartition: 512,
} as const

/** In-memory size of a controller's metadata log, as a multiple of the encoded bytes between two snapshots. */
export const METADATA_LOG_FACTOR = 4

interface MemoryBudget {
  /**
   * The base of the budget: the memory limit, or (`spare`) the limit minus RESERVED_BYTES. Budgets that reject clients when
   * exhausted use `spare`, so that they are small in a small container but generous on a larger node.
   */
  readonly of: 'limit' | 'spare'
  readonly divisor: number
  readonly maxBytes: number
}

export const MEMORY_BUDGETS = {
  tail_cache: { of: 'limit', divisor: 8, maxBytes: 64 * MIB },
  requests: { of: 'limit', divisor: 16, maxBytes: 256 * MIB },
  throttled_requests: { of: 'limit', divisor: 16, maxBytes: 256 * MIB },
  fetch_responses: { of: 'limit', divisor: 16, maxBytes: 256 * MIB },
  output_buffers: { of: 'limit', divisor: 16, maxBytes: NO_MAXIMUM },
  producer_state: { of: 'limit', divisor: 32, maxBytes: 128 * MIB },
  segment_indexes: { of: 'limit', divisor: 32, maxBytes: NO_MAXIMUM },
  compaction: { of: 'limit', divisor: 32, maxBytes: 128 * MIB },
  metadata_log: { of: 'limit', divisor: 32, maxBytes: 80 * MIB },
  replicas: { of: 'spare', divisor: 2, maxBytes: REPLICAS_PER_BROKER_MAX * ITEM_BYTES.replica },
  connections: { of: 'spare', divisor: 3, maxBytes: CONNECTIONS_MAX * ITEM_BYTES.connection },
  groups: { of: 'spare', divisor: 8, maxBytes: NO_MAXIMUM },
  group_members: { of: 'spare', divisor: 8, maxBytes: NO_MAXIMUM },
  fetch_sessions: {
    of: 'spare',
    divisor: 8,
    maxBytes: FETCH_SESSION_PARTITIONS_PER_BROKER_MAX * ITEM_BYTES.sessionPartition,
  },
  waiting_fetches: { of: 'spare', divisor: 4, maxBytes: NO_MAXIMUM },
} as const satisfies Record<string, MemoryBudget>

export type MemoryBudgetName = keyof typeof MEMORY_BUDGETS

export interface MemoryUse {
  readonly usedBytes: number
  readonly limitBytes: number
}

/** Memory set aside for the Node runtime and in-flight traffic. */
const RESERVED_BYTES = 192 * MIB

/** @param memoryMaxBytes the memory limit of the process; may be Infinity */
export function budgetBytes(name: MemoryBudgetName, memoryMaxBytes: number): number {
  const { of, divisor, maxBytes } = MEMORY_BUDGETS[name]
  const spareBytes = Math.max(memoryMaxBytes - RESERVED_BYTES, memoryMaxBytes / 4)
  return Math.min(Math.floor((of === 'spare' ? spareBytes : memoryMaxBytes) / divisor), maxBytes)
}

export function clientConnectionsMax(memoryMaxBytes: number): number {
  return Math.floor(budgetBytes('connections', memoryMaxBytes) / ITEM_BYTES.connection)
}

/** Maximum replicas that the controller assigns to a broker with this memory limit. */
export function hostedReplicasMax(memoryMaxBytes: number): number {
  return Math.floor(budgetBytes('replicas', memoryMaxBytes) / ITEM_BYTES.replica)
}
