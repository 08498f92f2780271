// Combines the brokers' histories and the page's own samples into the points of a traffic chart. No I/O.
import type { BrokerResult, BrokerTraffic } from '../../src/client/admin/cluster-summary-admin.ts'
import { TRAFFIC_COUNTERS, type Traffic } from '../../src/formats/protocol/surveys.ts'
import { TRAFFIC_HISTORY_STEP_MS, TRAFFIC_HISTORY_STEPS } from '../../src/model/limits.ts'
import { ratesBetween } from './rates.ts'

export const SPAN_MS = TRAFFIC_HISTORY_STEPS * TRAFFIC_HISTORY_STEP_MS
/** The page's own samples are finer than the brokers' steps, and draw this last part of a chart. */
export const LIVE_MS = 60_000

type Broker = Pick<BrokerResult<BrokerTraffic>, 'brokerId' | 'answer'>

/** The rates per second in the interval that ends at `timeMs`; null if unknown. */
export interface Point {
  readonly timeMs: number
  readonly rates: Traffic | null
}

export interface Timeline<Result extends Broker = Broker> {
  readonly brokers: readonly Result[]
  /** The page's own samples. */
  readonly live: readonly Point[]
  /** The history, followed by `live`. Times are those of the page's clock. */
  readonly points: readonly Point[]
  /** The brokers whose history begins later than the chart, and when. */
  readonly lateBrokers: readonly { readonly brokerId: number; readonly sinceMs: number }[]
}

interface Interval {
  readonly startMs: number
  readonly endMs: number
  readonly counts: Traffic
}

export function nextTimeline<Result extends Broker>(
  last: Timeline<Result> | null,
  brokers: readonly Result[],
  nowMs: number,
): Timeline<Result> {
  const histories = brokers.flatMap(({ brokerId, answer }) =>
    answer ? [{ brokerId, intervals: toIntervals(answer), sinceMs: historyStartMs(answer) }] : [],
  )
  // Without a history from every broker that responds, the page's own samples are the more complete ones.
  const hasHistory = histories.length > 0 && histories.every(({ intervals }) => intervals.length > 0)
  const keptFromMs = nowMs - (hasHistory ? LIVE_MS : SPAN_MS)
  const live = (last?.live ?? []).filter(({ timeMs }) => timeMs >= keptFromMs && timeMs < nowMs)
  if (last !== null) live.push({ timeMs: nowMs, rates: ratesBetween(last.brokers, brokers) })
  const past = sumHistories(histories, nowMs).filter(({ timeMs }) => timeMs < (live[0]?.timeMs ?? nowMs))
  // Brokers that started together, within one step, are not late.
  const chartStartMs = Math.max(nowMs - SPAN_MS, Math.min(...histories.map(({ sinceMs }) => sinceMs)))
  const lateBrokers = histories
    .filter(({ sinceMs }) => past.length > 0 && sinceMs > chartStartMs + TRAFFIC_HISTORY_STEP_MS)
    .map(({ brokerId, sinceMs }) => ({ brokerId, sinceMs: Math.min(sinceMs, live[0]?.timeMs ?? nowMs) }))
  return { brokers, live, points: [...past, ...live], lateBrokers }
}

function historyStartMs({ steps, receivedAtMs }: BrokerTraffic): number {
  return steps.reduce((startMs, { durationMs }) => startMs - durationMs, receivedAtMs)
}

/** Counts back from the arrival of the response, so the broker's wall clock does not matter. */
function toIntervals(traffic: BrokerTraffic): readonly Interval[] {
  let endMs = historyStartMs(traffic)
  return traffic.steps.map((counts) => {
    endMs += counts.durationMs
    return { startMs: endMs - counts.durationMs, endMs, counts }
  })
}

/** One point for each finished step of the longest history. The steps of other brokers count by their overlap with it. */
function sumHistories(
  histories: readonly { readonly sinceMs: number; readonly intervals: readonly Interval[] }[],
  nowMs: number,
): readonly Point[] {
  const [longest] = histories.toSorted((a, b) => a.sinceMs - b.sinceMs)
  const all = histories.flatMap(({ intervals }) => intervals)
  const finished = longest?.intervals.slice(0, -1) ?? []
  return finished
    .filter(({ startMs, endMs }) => startMs >= nowMs - SPAN_MS && endMs > startMs)
    .map(({ startMs, endMs }) => {
      const rates = { recordsIn: 0, recordsOut: 0, bytesIn: 0, bytesOut: 0 }
      for (const other of all) {
        const overlapMs = Math.min(endMs, other.endMs) - Math.max(startMs, other.startMs)
        if (overlapMs <= 0) continue
        const share = overlapMs / (other.endMs - other.startMs)
        for (const name of TRAFFIC_COUNTERS)
          rates[name] += (1_000 * share * other.counts[name]) / (endMs - startMs)
      }
      return { timeMs: endMs, rates }
    })
}
