import { describe, expect, it } from 'vitest'
import type { ClusterImage } from '../../../src/core/metadata/cluster-image.ts'
import { SpareNodes, type SpareNodesOptions } from './spare-nodes.ts'

interface Situation {
  readonly minIsr: number
  /** The node whose disk refuses writes. */
  readonly full?: number
  /** The node that still takes its disk for full. */
  readonly readOnly?: number
  /** The node that reaches the controller through another. */
  readonly relayed?: number
  readonly hasBlockedLinks?: boolean
}

/** Three ready nodes, each with an in-sync replica of one partition. */
function spareNodesOf({ minIsr, full, readOnly, relayed, hasBlockedLinks = false }: Situation): SpareNodes {
  const ids = [1, 2, 3]
  const partition = { partition: 0, replicas: ids, isr: ids, observers: [], reassignment: null }
  const configs = new Map([['min.insync.replicas', String(minIsr)]])
  const image = { topics: new Map([['id', { name: 't', partitions: [partition], configs }]]) }
  const nodes = ids.map((id) => ({
    id,
    isReady: true,
    disk: { faults: { full: id === full } },
    server: {
      directory: { readOnlyReason: id === readOnly ? 'no room' : null },
      broker: { isControllerRelayed: id === relayed },
    },
  }))
  return new SpareNodes({
    plan: { nodes: 3, voters: 3, topics: [{ name: 't' }] },
    cluster: { nodes },
    copies: { isKeptByAnother: () => true },
    newestMetadata: () => image as unknown as ClusterImage,
    hasFlips: () => false,
    hasBlockedLinks: () => hasBlockedLinks,
  } as unknown as SpareNodesOptions)
}

describe('the disk of node 1 may be replaced', () => {
  it.each<[Situation, boolean]>([
    [{ minIsr: 1 }, true],
    [{ minIsr: 1, full: 1, readOnly: 1 }, true],
    [{ minIsr: 1, full: 2 }, false],
    [{ minIsr: 1, readOnly: 2 }, false],
    [{ minIsr: 1, relayed: 2 }, false],
    [{ minIsr: 1, hasBlockedLinks: true }, false],
    [{ minIsr: 2, full: 2, readOnly: 2, hasBlockedLinks: true }, true],
  ])('%j -> %s', (situation, mayWipe) => {
    expect(spareNodesOf(situation).mayWipe(1)).toBe(mayWipe)
  })
})
