// kafka-producer-perf-test and kafka-consumer-perf-test with their defaults, against each system in turn.
import { jvmCompilerSeconds, processCpuSeconds } from '../cpu-time.js'
import type { Figures } from './figures.js'
import { consumerPerfTest, type JavaTools } from './java-tools.js'
import { createTopic, deleteTopic, type System } from './systems.js'

export const LOADS = {
  produce: { title: 'produce 100 B, fsync', sizeBytes: 100, fsync: true, goal: 1.3 },
  'produce-1k': { title: 'produce 1 kB, fsync', sizeBytes: 1_000, fsync: true, goal: 1.3 },
  'produce-no-fsync': { title: 'produce 100 B, no fsync', sizeBytes: 100, fsync: false, goal: 1 },
  'produce-1k-no-fsync': { title: 'produce 1 kB, no fsync', sizeBytes: 1_000, fsync: false, goal: 1 },
  consume: { title: 'consume 100 B', sizeBytes: 100, fsync: false, goal: 1.1 },
} as const

export type LoadName = keyof typeof LOADS

const FIRST_TURN_BYTES = 30_000_000
const CONSUMED_RECORDS = 3_000_000
/** One pass takes under a second, and the first two of a broker cost up to twice the processor time of later ones. */
const CONSUMED_PASSES = 3

/** The turns of one system under one load. */
export class Turns {
  readonly system: System
  readonly #name: LoadName
  readonly #java: JavaTools
  /** Of the last turn. The tools take a number of records and no time. */
  #recordsPerSecond: number | null = null
  #filledTopic: string | null = null

  constructor(system: System, name: LoadName, java: JavaTools) {
    this.system = system
    this.#name = name
    this.#java = java
  }

  /** @param figures null for a turn that only warms up */
  async take(turnMs: number, figures: Figures | null): Promise<void> {
    const { system } = this
    const { title, sizeBytes, fsync, goal } = LOADS[this.#name]
    const isConsuming = this.#name === 'consume'
    const topic = this.#filledTopic ?? (await createTopic(system, fsync))
    if (isConsuming && this.#filledTopic === null) {
      await this.#produce(topic, CONSUMED_RECORDS)
      this.#filledTopic = topic
    }
    const fitting =
      this.#recordsPerSecond === null
        ? FIRST_TURN_BYTES / sizeBytes
        : (this.#recordsPerSecond * turnMs) / 1_000
    const records = isConsuming ? CONSUMED_PASSES * CONSUMED_RECORDS : Math.ceil(fitting)
    const beforeSeconds = this.#brokerSeconds()
    this.#recordsPerSecond = await (isConsuming ? this.#consume(topic) : this.#produce(topic, records))
    const seconds = ((this.#brokerSeconds() - beforeSeconds) * 1e6) / records
    figures?.add({ title, unit: 'k/s', goal }, system, this.#recordsPerSecond / 1_000)
    figures?.add({ title: `${title}: processor, brokers`, unit: 's' }, system, seconds)
    if (!isConsuming) await deleteTopic(system, topic)
  }

  async #produce(topic: string, records: number): Promise<number> {
    const args = `--topic ${topic} --num-records ${records} --record-size ${LOADS[this.#name].sizeBytes} --throughput -1`
    const line = await this.#java('ProducerPerformance', this.system, `${args} --command-property acks=all`)
    const [, sent, rate] = /^(\d+) records sent, (\d+)/.exec(line) ?? []
    if (Number(sent) !== records)
      throw new Error(`${this.system.name} did not take ${records} records: ${line}`)
    return Number(rate)
  }

  async #consume(topic: string): Promise<number> {
    let secondsPerRecord = 0
    for (let pass = 0; pass < CONSUMED_PASSES; pass++)
      secondsPerRecord +=
        1 / (await consumerPerfTest(this.#java, this.system, { topic, records: CONSUMED_RECORDS }))
    return CONSUMED_PASSES / secondsPerRecord
  }

  #brokerSeconds(): number {
    return this.system.pids().reduce((sum, pid) => sum + processCpuSeconds(pid) - jvmCompilerSeconds(pid), 0)
  }
}
