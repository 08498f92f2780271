// Numbered records that are sent continuously while something happens to a cluster, and read back afterwards.
import { setTimeout as delay } from 'node:timers/promises'
import { until, type WaitLimits } from '../../benchmarks/until.ts'
import type { Client } from '../../src/client/client.ts'
import type { Producer } from '../../src/client/producer/producer.ts'

/** A deadline against hangs; each step takes a fraction of it. */
export const STEP_TIMEOUT_MS = 30_000

export const STEP_WAIT: WaitLimits = { timeoutMs: STEP_TIMEOUT_MS, pollMs: 10 }

/** Between two bursts, while `progress` waits. Tests inject a fault right after that, so it meets the full load. */
const BUSY_PAUSE_MS = 2
/** At other times, when the full load would take the CPU from the restart that the test waits for. */
const QUIET_PAUSE_MS = 25

/** Keeps sending numbered records and remembers which were acknowledged. */
export class NumberedStream {
  readonly acknowledged: number[] = []
  readonly failures: string[] = []
  readonly #producer: Producer
  readonly #topic: string
  readonly #done: Promise<void>
  #stopped = false
  #pauseMs = QUIET_PAUSE_MS

  constructor(producer: Producer, topic: string) {
    this.#producer = producer
    this.#topic = topic
    this.#done = this.#run()
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await this.#done
    await this.#producer.flush()
  }

  /** Resolves when this many more records were acknowledged than now. */
  async progress(records: number): Promise<void> {
    const target = this.acknowledged.length + records
    this.#pauseMs = BUSY_PAUSE_MS
    await until(
      `${records} more acknowledged records`,
      async () => (this.acknowledged.length >= target ? true : null),
      STEP_WAIT,
    )
    this.#pauseMs = QUIET_PAUSE_MS
  }

  async #run(): Promise<void> {
    for (let number = 0; !this.#stopped; ) {
      for (let i = 0; i < 20; i++, number++) {
        const sent = number
        const taken = this.#producer.enqueue(
          { topic: this.#topic, value: String(sent), partition: 0 },
          (error) => {
            if (error === null) this.acknowledged.push(sent)
            else this.failures.push(error.message)
          },
        )
        if (!taken) break
      }
      await delay(this.#pauseMs)
    }
  }
}

/** All numbers of partition 0, in the order of the log. */
export async function readNumbers(client: Client, topic: string): Promise<readonly number[]> {
  const consumer = client.consumer({ topic, from: 'beginning' })
  const end = (await consumer.endOffsets()).get(0) ?? 0
  const numbers: number[] = []
  for await (const record of consumer) {
    numbers.push(Number(new TextDecoder().decode(record.value!)))
    if (record.offset + 1 >= end) break
  }
  await consumer.close()
  return numbers
}
