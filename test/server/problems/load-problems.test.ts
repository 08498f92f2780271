import { describe, expect, it } from 'vitest'
import type { BrokerNode } from '../../../src/broker/broker-node.ts'
import { memoryProblems, overdueProblems } from '../../../src/server/problems/node-problems.ts'

describe('the problems of a busy node', () => {
  it.each([
    [60_000, null, 900_000, []],
    [61_000, null, 0, ['timers-overdue']],
    [61_000, 'reported as blocked', 901_000, ['uploads-overdue']],
  ])('a timer %i ms late (%s) and an upload %i ms late -> %j', (lateMs, blockedReason, overdueMs, codes) => {
    const broker = {
      timers: { localCounts: () => [{ topic: 't', nextDueMs: -lateMs, blockedReason }] },
      remote: { tiering: { stats: { overdueMs } } },
      nodeId: 1,
      environment: { clock: { wallMs: () => 0 } },
    } as unknown as BrokerNode
    expect([...overdueProblems(broker)].map(({ code }) => code)).toEqual(codes)
  })

  it.each([
    ['groups', 91, 100, 1],
    ['groups', 90, 100, 0],
    ['groups', 91, Infinity, 0],
    ['tail_cache', 100, 100, 0],
  ])('the budget %s with %i of %d bytes used -> %i problems', (budget, usedBytes, limitBytes, count) => {
    expect([...memoryProblems(1, [[budget, { usedBytes, limitBytes }]])]).toHaveLength(count)
  })

  it('a standby hosts more partitions than its memory allows -> no advice to add brokers', () => {
    expect([...memoryProblems(4, [['replicas', { usedBytes: 101, limitBytes: 100 }]], true)]).toEqual([
      {
        code: 'memory-low',
        message: 'Standby 4 hosts more partitions than its memory allows',
        advice: expect.stringMatching(/^Raise its memory limit\. /),
      },
    ])
  })
})
