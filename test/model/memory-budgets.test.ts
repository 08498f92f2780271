import { describe, expect, it } from 'vitest'
import { splitFileDescriptorLimit } from '../../src/model/file-descriptor-limits.ts'
import {
  budgetBytes,
  clientConnectionsMax,
  hostedReplicasMax,
  MEMORY_BUDGETS,
  MEMORY_BYTES_PER_ITEM,
  type MemoryBudgetName,
} from '../../src/model/memory-budgets.ts'

const MIB = 2 ** 20
const UNLIMITED = Number.POSITIVE_INFINITY

describe('memory budgets', () => {
  it.each([
    [256, 16],
    [1_024, 64],
    [64 * 1_024, 256],
    [UNLIMITED, 256],
  ])('a limit of %d MiB -> %i MiB for requests, and again for throttled ones', (limitMib, expectedMib) => {
    expect(budgetBytes('requests', limitMib * MIB) / MIB).toBe(expectedMib)
    expect(budgetBytes('throttled_requests', limitMib * MIB) / MIB).toBe(expectedMib)
  })

  it.each([
    [256, 1_092, 1_365],
    [512, 5_461, 6_826],
    [1_024, 10_000, 10_000],
    [UNLIMITED, 10_000, 10_000],
  ])('a limit of %d MiB -> %i connections of clients and %i replicas', (limitMib, clients, replicas) => {
    const { connections, peerConnections } = splitFileDescriptorLimit(
      UNLIMITED,
      clientConnectionsMax(limitMib * MIB),
    )
    expect([connections - peerConnections, hostedReplicasMax(limitMib * MIB)]).toEqual([clients, replicas])
    expect(peerConnections).toBeGreaterThan(100)
  })

  it('a limit of 2 GiB -> fetch sessions and the queue of one connection keep their fixed limits', () => {
    expect(budgetBytes('fetch_sessions', 2_048 * MIB) / MEMORY_BYTES_PER_ITEM.sessionPartition).toBe(200_000)
    expect(budgetBytes('output_buffers', 2_048 * MIB)).toBeGreaterThanOrEqual(128 * MIB)
  })

  it.each(Object.keys(MEMORY_BUDGETS) as MemoryBudgetName[])(
    '%s: is never 0, and never shrinks with more memory',
    (name) => {
      const sizes = [64, 128, 192, 255, 256, 257, 512, 4_096, UNLIMITED].map((mib) =>
        budgetBytes(name, mib * MIB),
      )
      expect(sizes[0]).toBeGreaterThan(0)
      for (const [i, bytes] of sizes.slice(1).entries()) expect(bytes).toBeGreaterThanOrEqual(sizes[i]!)
    },
  )
})
