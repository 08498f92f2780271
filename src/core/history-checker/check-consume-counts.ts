// CHK-17: checks that the committed transactions of a group consumer consume no record twice.
// The input is a history: the list of what test clients did and observed. A process is one such client.
import { type EmitAnomaly, EVIDENCE_ITEMS_MAX, formatHistoryValue, formatTruncatedList } from './anomaly.ts'
import type { HistoryValue } from './history.ts'
import { eventIndex, type HistoryIndex, type ObservedLog } from './history-index.ts'

interface ConsumedValue {
  readonly offset: number
  count: number
  /** The history indexes of the events that consumed the value; only the first `EVIDENCE_ITEMS_MAX`. */
  readonly eventIndexes: number[]
}

type ConsumeCounts = Map<ObservedLog, Map<HistoryValue, ConsumedValue>>

export function checkConsumeCounts({ operations }: HistoryIndex, emit: EmitAnomaly): void {
  const counts = new Map<number, ConsumeCounts>()
  const subscribed = new Set<number>()
  for (const indexed of operations) {
    const { operation, process, type } = indexed
    if (operation.f === 'crash' || operation.f === 'assign') subscribed.delete(process)
    if (operation.f === 'subscribe' && type !== 'fail') subscribed.add(process)
    if (operation.f !== 'txn' || type !== 'ok' || !subscribed.has(process)) continue
    const byPartition: ConsumeCounts = counts.get(process) ?? new Map()
    counts.set(process, byPartition)
    for (const { log, records } of indexed.reads) {
      const byValue = byPartition.get(log) ?? new Map<HistoryValue, ConsumedValue>()
      byPartition.set(log, byValue)
      for (const [offset, value] of records) {
        const consumed = byValue.get(value) ?? { offset, count: 0, eventIndexes: [] }
        byValue.set(value, consumed)
        consumed.count++
        if (consumed.eventIndexes.length < EVIDENCE_ITEMS_MAX) consumed.eventIndexes.push(eventIndex(indexed))
      }
    }
  }
  for (const [process, byPartition] of counts) {
    for (const [{ key }, byValue] of byPartition) {
      for (const [value, { offset, count, eventIndexes }] of byValue) {
        if (count === 1) continue
        emit({
          name: 'consume-count',
          key,
          process,
          events: eventIndexes,
          evidence: { value, offset, count },
          message: `${key}: committed transactions of process ${process} consumed ${formatHistoryValue(value)} at offset ${offset} ${count} times (events ${formatTruncatedList(eventIndexes, count)}); exactly once is right.`,
        })
      }
    }
  }
}
