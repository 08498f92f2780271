// Samples a broker's traffic counters into its history of the last hour (traffic-history.ts), once in each step of that history. It also
// answers the console's requests for the history.
import type { Clock, Timer } from '../../base/clock.ts'
import type { Process } from '../../base/process.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { TopicCounters } from '../../broker/common/broker-counters.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { type surveyTraffic, TRAFFIC_COUNTERS, type Traffic } from '../../formats/protocol/surveys/traffic.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { TopicId } from '../../model/ids.ts'
import { TRAFFIC_HISTORY_STEP_MS } from '../../model/limits.ts'
import { budgetBytes, type MemoryUse } from '../../model/memory-budgets.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import { NO_TRAFFIC, TrafficHistory } from './traffic-history.ts'

type CountingBroker = Pick<BrokerNode, 'counters' | 'image'>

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
