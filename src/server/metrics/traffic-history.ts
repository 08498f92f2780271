// The last hour of one broker's traffic, in total and for each topic, for the console's charts. Time is divided into steps of equal length,
// and a ring buffer has the records and bytes of each step. A topic gets a ring only while it has traffic, and the memory budget has room.
import type { Clock, Timer } from '../../base/clock.ts'
import type { Process } from '../../base/process.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { TopicCounters } from '../../broker/common/broker-counters.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import {
  type surveyTraffic,
  TRAFFIC_COUNTERS,
  type Traffic,
  type TrafficStep,
} from '../../formats/protocol/surveys.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { TopicId } from '../../model/ids.ts'
import { TRAFFIC_HISTORY_STEP_MS, TRAFFIC_HISTORY_STEPS } from '../../model/limits.ts'
import { budgetBytes, MEMORY_BYTES_PER_ITEM, type MemoryUse } from '../../model/memory-budgets.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'

type CountingBroker = Pick<BrokerNode, 'counters' | 'image'>

/** Samples a broker's traffic counters into its history, once in each step. It also answers the console's requests for the history. */
export class TrafficSampler {
  readonly #broker: CountingBroker
  readonly #clock: Clock
  /**
   * Shifts the monotonic clock so that steps begin at round times of day. Brokers with synchronized clocks then have the same
   * steps, and their sum stays level when a leader moves. Later jumps of the wall clock have no effect.
   */
  readonly #phaseMs: number
  readonly #history: TrafficHistory
  #timer: Timer | null = null

  constructor(
    broker: CountingBroker,
    environment: { readonly clock: Clock; readonly process: Pick<Process, 'memoryMaxBytes'> },
  ) {
    const { clock, process } = environment
    this.#broker = broker
    this.#clock = clock
    const aheadMs = Math.round(clock.wallMs() - clock.monotonicMs())
    this.#phaseMs = (aheadMs % TRAFFIC_HISTORY_STEP_MS) + TRAFFIC_HISTORY_STEP_MS
    const limitBytes = budgetBytes('traffic_history', process.memoryMaxBytes)
    this.#history = new TrafficHistory({ startMs: this.#nowMs(), limitBytes })
  }

  get memory(): MemoryUse {
    return this.#history.memory
  }

  /** Takes a sample at the end of each step. Without that, the traffic between two requests would be spread evenly over that time. */
  start(): void {
    const leftMs = TRAFFIC_HISTORY_STEP_MS - (this.#nowMs() % TRAFFIC_HISTORY_STEP_MS)
    this.#timer = this.#clock.setTimer(leftMs, () => {
      this.#sample(this.#nowMs())
      this.start()
    })
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /** @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION */
  survey(topic: string | null): ResponseOf<typeof surveyTraffic> {
    const { image, counters } = this.#broker
    const topicId = topic === null ? null : image.topicIds.get(topic)
    if (topicId === undefined)
      throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', `There is no topic ${JSON.stringify(topic)}.`)
    const nowMs = this.#nowMs()
    if (this.#history.needsSample(nowMs)) this.#sample(nowMs)
    const counted = topicId === null ? totalTraffic(this.#broker) : trafficOf(counters.topics.get(topicId))
    return { clockMs: nowMs - this.#phaseMs, ...counted, steps: this.#history.steps(topicId, nowMs, counted) }
  }

  #sample(nowMs: number): void {
    const topics = new Map<TopicId, Traffic>()
    for (const [topicId, counted] of this.#broker.counters.topics)
      if (counted.bytesIn + counted.bytesOut > 0) topics.set(topicId, trafficOf(counted))
    this.#history.sample(nowMs, totalTraffic(this.#broker), topics)
  }

  #nowMs(): number {
    return Math.floor(this.#clock.monotonicMs()) + this.#phaseMs
  }
}

/** The traffic of clients since the broker started. It includes deleted topics, so it never decreases, but no internal ones. */
export function totalTraffic({ counters, image }: CountingBroker): Traffic {
  const total = { ...trafficOf(counters.deletedTopics) }
  const internalIds = [OFFSETS_TOPIC, TRANSACTIONS_TOPIC, TIMERS_TOPIC].map((name) =>
    image.topicIds.get(name),
  )
  for (const [topicId, counted] of counters.topics) {
    if (internalIds.includes(topicId)) continue
    const traffic = trafficOf(counted)
    for (const name of TRAFFIC_COUNTERS) total[name] += traffic[name]
  }
  return total
}

function trafficOf(counted: TopicCounters | undefined): Traffic {
  if (counted === undefined) return NO_TRAFFIC
  const { messagesIn, messagesOut, bytesIn, bytesOut } = counted
  return { recordsIn: messagesIn, recordsOut: messagesOut, bytesIn, bytesOut }
}

export const NO_TRAFFIC: Traffic = { recordsIn: 0, recordsOut: 0, bytesIn: 0, bytesOut: 0 }

/** The closed steps and the one in progress. Each slot of a ring has WIDTH numbers, one for each counter. */
const SLOTS = TRAFFIC_HISTORY_STEPS + 1
const WIDTH = TRAFFIC_COUNTERS.length

interface Series {
  /** The counters at the last sample. */
  counted: Traffic
  /** The traffic before this time is unknown. */
  sinceMs: number
  /** A ring of SLOTS steps; null if there was no traffic in the last hour. 32-bit floats are exact enough for a chart. */
  ring: Float32Array | null
  /** The latest step with traffic. The slots of later steps still hold older ones. */
  newestStep: number
}

/** All times are those of one clock that never goes backwards and is never negative. Steps begin at multiples of their length. */
export class TrafficHistory {
  readonly #startMs: number
  readonly #limitBytes: number
  readonly #total: Series
  readonly #topics = new Map<TopicId, Series>()
  #topicRings = 0
  #sampledMs: number

  constructor({ startMs, limitBytes }: { readonly startMs: number; readonly limitBytes: number }) {
    this.#startMs = startMs
    this.#sampledMs = startMs
    this.#limitBytes = limitBytes
    this.#total = emptySeries(startMs)
  }

  get memory(): MemoryUse {
    const usedBytes = this.#topicRings * MEMORY_BYTES_PER_ITEM.trafficHistory
    return { usedBytes, limitBytes: this.#limitBytes }
  }

  /**
   * Adds what the counters have gained since the last sample. They start at 0 and never decrease.
   * @param topics a topic that is missing here has been deleted, and loses its history
   */
  sample(nowMs: number, total: Traffic, topics: ReadonlyMap<TopicId, Traffic>): void {
    for (const [topicId, series] of this.#topics) {
      const isDeleted = !topics.has(topicId)
      if (isDeleted) this.#topics.delete(topicId)
      if (series.ring !== null && (isDeleted || series.newestStep <= stepAt(nowMs) - SLOTS)) {
        series.ring = null
        this.#topicRings--
      }
    }
    for (const [topicId, counted] of topics) this.#sampleTopic(topicId, counted, nowMs)
    if (hasGrown(this.#total.counted, total)) addGrowth(this.#total, total, this.#sampledMs, nowMs)
    this.#sampledMs = nowMs
  }

  /** Whether a step has ended since the last sample. */
  needsSample(nowMs: number): boolean {
    return stepAt(nowMs) > stepAt(this.#sampledMs)
  }

  /**
   * The steps of a topic or, with null, of the total: oldest first, without gaps, up to now. Sample first if `needsSample`.
   * @param counted the current counters. Their growth since the last sample completes the last step, so that a request need not
   *   sample all topics.
   */
  steps(topicId: TopicId | null, nowMs: number, counted: Traffic): readonly TrafficStep[] {
    const series = topicId === null ? this.#total : (this.#topics.get(topicId) ?? emptySeries(this.#startMs))
    const lastStep = stepAt(nowMs)
    const steps: TrafficStep[] = []
    for (let step = Math.max(stepAt(series.sinceMs), lastStep - SLOTS + 1); step <= lastStep; step++) {
      const counts = { ...NO_TRAFFIC, durationMs: overlapMs(step, series.sinceMs, nowMs) }
      for (const [i, name] of TRAFFIC_COUNTERS.entries()) {
        const sampled = step <= series.newestStep ? (series.ring?.[slotOf(step) + i] ?? 0) : 0
        counts[name] = Math.round(sampled) + (step === lastStep ? counted[name] - series.counted[name] : 0)
      }
      steps.push(counts)
    }
    return steps
  }

  #sampleTopic(topicId: TopicId, counted: Traffic, nowMs: number): void {
    const known = this.#topics.get(topicId)
    if (!hasGrown(known?.counted ?? NO_TRAFFIC, counted)) return
    const series = known ?? emptySeries(this.#startMs)
    this.#topics.set(topicId, series)
    if (series.ring === null) {
      if (this.memory.usedBytes + MEMORY_BYTES_PER_ITEM.trafficHistory > this.#limitBytes) {
        // Zeros would claim that the topic was idle, so its history begins after the traffic that is not kept.
        series.counted = counted
        series.sinceMs = nowMs
        return
      }
      this.#topicRings++
    }
    addGrowth(series, counted, this.#sampledMs, nowMs)
  }
}

function emptySeries(sinceMs: number): Series {
  return { counted: NO_TRAFFIC, sinceMs, ring: null, newestStep: -1 }
}

function hasGrown(before: Traffic, after: Traffic): boolean {
  return TRAFFIC_COUNTERS.some((name) => after[name] > before[name])
}

/** Spreads the growth evenly over its interval, so that a late sample, as after a pause of the process, makes no spike. */
function addGrowth(series: Series, counted: Traffic, fromMs: number, toMs: number): void {
  const ring = series.ring ?? new Float32Array(SLOTS * WIDTH)
  const lastStep = stepAt(toMs)
  const oldestStep = Math.max(0, lastStep - SLOTS + 1)
  for (let step = Math.max(series.newestStep + 1, oldestStep); step <= lastStep; step++)
    ring.fill(0, slotOf(step), slotOf(step) + WIDTH)
  for (let step = Math.max(stepAt(fromMs), oldestStep); step <= lastStep; step++) {
    const share = toMs === fromMs ? 1 : overlapMs(step, fromMs, toMs) / (toMs - fromMs)
    for (const [i, name] of TRAFFIC_COUNTERS.entries())
      ring[slotOf(step) + i]! += share * (counted[name] - series.counted[name])
  }
  Object.assign(series, { counted, ring, newestStep: lastStep })
}

function stepAt(timeMs: number): number {
  return Math.floor(timeMs / TRAFFIC_HISTORY_STEP_MS)
}

function slotOf(step: number): number {
  return (step % SLOTS) * WIDTH
}

function overlapMs(step: number, fromMs: number, toMs: number): number {
  const startMs = step * TRAFFIC_HISTORY_STEP_MS
  return Math.min(toMs, startMs + TRAFFIC_HISTORY_STEP_MS) - Math.max(fromMs, startMs)
}
