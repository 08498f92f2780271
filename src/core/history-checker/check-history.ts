// The checks of Jepsen's Kafka workload (jepsen-io/jepsen, tests/kafka.clj). The simulator, the chaos command and `vltava verify`
// share them.
// A history lists what test clients did and observed. The checks look in it for anomalies, such as lost, duplicated or reordered records.
import {
  AnomalyCollector,
  type AnomalyCounts,
  type AnomalyToleranceRules,
  type CheckName,
  type ClassifiedAnomaly,
  type EmitAnomaly,
} from './anomaly.ts'
import { checkCycles } from './check-cycles.ts'
import { checkLag } from './check-lag.ts'
import { checkOrderBetweenPolls, checkOrderWithinPolls, checkSendOrder } from './check-order.ts'
import {
  checkConsumeCounts,
  checkDuplicates,
  checkLostWrites,
  checkOneValuePerOffset,
  checkPrecommittedReads,
  checkReadsWereSent,
  checkUnreadValues,
} from './check-values.ts'
import type { HistoryEvent, TopicPartitionKey } from './history.ts'
import { type HistoryIndex, indexHistory, LogCleanup, type RecordKeyOf } from './history-index.ts'

export interface CheckOptions extends AnomalyToleranceRules {
  /**
   * Whether cycle detection also uses write-write edges (the offset order of writes). Cycles that need them are errors only if
   * listed in `forbidden`. Default false.
   */
  readonly wwEdges?: boolean
  /** The final log start offset of each partition. Records below it may have been deleted. Default: nothing was deleted. */
  readonly logStartOffsets?: ReadonlyMap<TopicPartitionKey, number>
  /** For compacted topics: maps a value to its record key. A record may be missing if a later one has the same key. */
  readonly recordKeyOf?: RecordKeyOf
  /** The maximum consumer lag during the final reads, after all faults are healed. Default: no limit. */
  readonly finalLagMaxMs?: number
}

export interface HistoryStatistics {
  readonly events: number
  readonly operations: number
  readonly processes: number
  readonly keys: number
  readonly durationMs: number
  /** Values that were sent: `acknowledged`, `failed` and `indefinite` together. */
  readonly sent: number
  readonly acknowledged: number
  /** Values that were definitely not written. */
  readonly failed: number
  /** Values with an unknown outcome. */
  readonly indefinite: number
  /** Distinct values returned by successful polls. */
  readonly read: number
  /** Acknowledged values that were never read. */
  readonly unread: number
  /** The number of operations that never completed. */
  readonly open: number
  /** A lower bound on the worst consumer lag (CHK-16). */
  readonly worstLagMs: number
}

export interface CheckedHistory {
  /** True if no finding is an error. */
  readonly valid: boolean
  /** The anomalies, errors first. Each kind has at most `findingsMax` errors and `findingsMax` tolerated ones. */
  readonly findings: readonly ClassifiedAnomaly[]
  /** The number of anomalies of each kind, including those omitted from `findings`. */
  readonly counts: ReadonlyMap<CheckName, AnomalyCounts>
  readonly statistics: HistoryStatistics
}

/**
 * Runs all checks. Time and memory are linear in the number of records, apart from sorting.
 * @throws VltavaError INVALID_ARGUMENT, naming the event, if the history is malformed: a process has two operations in flight,
 * time goes backwards, or a value is sent twice to one partition
 */
export function checkHistory(events: readonly HistoryEvent[], options: CheckOptions = {}): CheckedHistory {
  const history = indexHistory(events)
  const collector = new AnomalyCollector(options)
  const emit: EmitAnomaly = (report, exemption) => collector.add(report, exemption)
  checkOneValuePerOffset(history, emit)
  checkReadsWereSent(history, emit)
  const cleanup = new LogCleanup(history, options.recordKeyOf ?? null, options.logStartOffsets ?? new Map())
  const lost = checkLostWrites(history, cleanup, emit)
  checkDuplicates(history, emit)
  checkOrderWithinPolls(history, cleanup, emit)
  checkOrderBetweenPolls(history, cleanup, emit)
  checkSendOrder(history, cleanup, emit)
  checkPrecommittedReads(history, emit)
  const unread = checkUnreadValues(history, cleanup, lost, emit)
  checkCycles(history, options.wwEdges ?? false, emit)
  const worstLagMs = checkLag(history, options.finalLagMaxMs ?? null, emit)
  checkConsumeCounts(history, emit)
  return {
    valid: !collector.hasErrors,
    findings: collector.anomalies,
    counts: collector.counts,
    statistics: { ...countOperations(history), unread, worstLagMs },
  }
}

function countOperations({
  events,
  operations,
  logsByPartition,
}: HistoryIndex): Omit<HistoryStatistics, 'unread' | 'worstLagMs'> {
  const values = { ok: 0, fail: 0, info: 0 }
  let open = 0
  for (const { type, writes, completionEvent } of operations) {
    values[type] += writes.length
    if (completionEvent === null) open++
  }
  let read = 0
  for (const { successfullyReadValues } of logsByPartition.values()) read += successfullyReadValues.size
  return {
    events: events.length,
    operations: operations.length,
    processes: new Set(operations.map(({ process }) => process)).size,
    keys: logsByPartition.size,
    durationMs: events.length === 0 ? 0 : events[events.length - 1]!.timeMs - events[0]!.timeMs,
    sent: values.ok + values.fail + values.info,
    acknowledged: values.ok,
    failed: values.fail,
    indefinite: values.info,
    read,
    open,
  }
}
