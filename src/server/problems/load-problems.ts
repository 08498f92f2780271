// Findings for `vltava cluster health`: timers and uploads that are late without an error, and memory budgets that are nearly used up. No
// I/O.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { NodeId } from '../../model/ids.ts'
import type { MemoryUse } from '../../model/memory-budgets.ts'
import type { NodeFinding } from '../../model/problems.ts'

const TIMERS_OVERDUE_MS = 60_000
const UPLOADS_OVERDUE_MS = 15 * 60_000
const MEMORY_WARNING_FRACTION = 0.9

/** At their limit, these refuse work. The other budgets are caches and buffers, which may be full. */
const REFUSING_BUDGETS: ReadonlySet<string> = new Set([
  'connections',
  'replicas',
  'groups',
  'group_members',
  'timers',
  'transactions',
  'waiting_fetches',
])

export function* overdueProblems(broker: BrokerNode): Iterable<NodeFinding> {
  const { timers, remote } = broker
  const nowMs = broker.environment.clock.wallMs()
  for (const { topic, nextDueMs, blockedReason } of timers.localCounts()) {
    if (blockedReason !== null || nowMs - nextDueMs <= TIMERS_OVERDUE_MS) continue
    yield {
      code: 'timers-overdue',
      message: `Delayed records for topic ${topic} are over a minute late`,
      advice:
        "Check that the clocks of the nodes agree, and look for timers-stalled in the brokers' logs. The records are kept.",
      topics: [topic],
    }
  }
  if (remote.tiering.stats.overdueMs > UPLOADS_OVERDUE_MS) {
    yield {
      code: 'uploads-overdue',
      message: `Uploads of broker ${broker.nodeId} are over 15 minutes late, so tiered topics fill its disk`,
      advice:
        'Look for failing uploads, for an open transaction in a tiered topic, and for a low upload limit.',
    }
  }
}

export function* memoryProblems(
  nodeId: NodeId,
  uses: Iterable<readonly [budget: string, use: MemoryUse | undefined]>,
  isStandby = false,
): Iterable<NodeFinding> {
  for (const [budget, use] of uses) {
    if (use === undefined || !REFUSING_BUDGETS.has(budget)) continue
    if (use.usedBytes <= use.limitBytes * MEMORY_WARNING_FRACTION) continue
    if (isStandby && budget === 'replicas') {
      yield {
        code: 'memory-low',
        message: `Standby ${nodeId} hosts ${use.usedBytes > use.limitBytes ? 'more partitions than' : 'nearly as many partitions as'} its memory allows`,
        advice:
          'Raise its memory limit. A standby copies every partition, and no topic is refused for its sake.',
      }
      continue
    }
    yield {
      code: 'memory-low',
      message: `Node ${nodeId} has nearly used up its memory for ${budget.replace('_', ' ')}, and will refuse more`,
      advice: 'Raise its memory limit, or add brokers.',
    }
  }
}
