// kafka-producer-perf-test with its defaults, against each system in turn.
import { stopwatch } from '../cpu-time.js'
import type { Figures } from './figures.js'
import type { JavaTools } from './java-tools.js'
import { createTopic, deleteTopic, type System } from './systems.js'

export const LOADS = {
  produce: { title: 'perf-test: produce 100 B, fsync', sizeBytes: 100, fsync: true },
  'produce-1k': { title: 'perf-test: produce 1 kB, fsync', sizeBytes: 1_000, fsync: true },
  'produce-no-fsync': { title: 'perf-test: produce 100 B, no fsync', sizeBytes: 100, fsync: false },
  'produce-1k-no-fsync': { title: 'perf-test: produce 1 kB, no fsync', sizeBytes: 1_000, fsync: false },
} as const

export type LoadName = keyof typeof LOADS

const FIRST_TURN_BYTES = 30_000_000
/** A topic is replaced at this size of a replica, or a long warm-up would fill the disk. */
const TOPIC_MAX_BYTES = 4e9

/** The turns of one system under one load. */
export class Turns {
  readonly system: System
  readonly #name: LoadName
  readonly #java: JavaTools
  readonly #javaPids: readonly number[]
  /** Of the last turn. The tools take a number of records and no time. */
  #recordsPerSecond: number | null = null
  /** Turns share it, because a new topic makes the JVMs compile again. */
  #topic: string | null = null
  #topicBytes = 0

  constructor(system: System, name: LoadName, java: JavaTools, javaPids: readonly number[]) {
    this.system = system
    this.#name = name
    this.#java = java
    this.#javaPids = javaPids
  }

  /**
   * @param figures null for a turn that only warms up
   * @returns the share of the CPU time that JVMs spent on compiling
   */
  async take(turnMs: number, figures: Figures | null): Promise<number> {
    const { system } = this
    const { title, sizeBytes, fsync } = LOADS[this.#name]
    if (this.#topicBytes > TOPIC_MAX_BYTES) await this.close()
    this.#topic ??= await createTopic(system, fsync)
    const fitting =
      this.#recordsPerSecond === null
        ? FIRST_TURN_BYTES / sizeBytes
        : (this.#recordsPerSecond * turnMs) / 1_000
    const records = Math.ceil(fitting)
    this.#topicBytes += records * sizeBytes
    const [ofBrokers, ofTool] = [stopwatch(system.pids()), stopwatch(this.#javaPids)]
    this.#recordsPerSecond = await this.#produce(this.#topic, records)
    const [brokers, tool] = [ofBrokers(), ofTool()]
    const compilingShare = (brokers.compiling + tool.compiling) / (brokers.all + tool.all)
    const turn = { seconds: records / this.#recordsPerSecond, compilingShare }
    const cpuSeconds = ((brokers.all - brokers.compiling) * 1e6) / records
    figures?.add({ title, unit: '/s' }, system, this.#recordsPerSecond, turn)
    figures?.add({ title: `${title}: server CPU`, unit: ' s' }, system, cpuSeconds, turn)
    return compilingShare
  }

  async close(): Promise<void> {
    if (this.#topic !== null) await deleteTopic(this.system, this.#topic)
    this.#topic = null
    this.#topicBytes = 0
  }

  async #produce(topic: string, records: number): Promise<number> {
    const args = `--topic ${topic} --num-records ${records} --record-size ${LOADS[this.#name].sizeBytes} --throughput -1`
    const line = await this.#java('ProducerPerformance', this.system, `${args} --command-property acks=all`)
    const [, sent, rate] = /^(\d+) records sent, (\d+)/.exec(line) ?? []
    if (Number(sent) !== records)
      throw new Error(`${this.system.name} did not take ${records} records: ${line}`)
    return Number(rate)
  }
}
