// The workload of a chaos run (JEP-1 in docs/internals/hazards.md): producers send unique values, consumers read them, and clients crash at
// random.
//
// The `Recorded` classes wrap real producers and consumers. They write each operation and its outcome into the `recorder`, whose history is
// checked after the run.
import { setTimeout as delay } from 'node:timers/promises'
import type { Clock } from '../../base/clock.ts'
import { type Random, seededRandom } from '../../base/random.ts'
import type { Client } from '../../client/client.ts'
import { createClient } from '../../client/node.ts'
import { type TopicPartitionKey, topicPartitionKey } from '../../core/history-checker/history.ts'
import type { HistoryRecorder } from '../../core/history-checker/history-recorder.ts'
import { RecordedConsumer } from '../../testing/recording/recorded-consumer.ts'
import type { OperationOutcome, ValueCodec } from '../../testing/recording/recorded-process.ts'
import { RecordedProducer } from '../../testing/recording/recorded-producer.ts'
import {
  consumeLoop,
  type DrainResult,
  produceLoop,
  runFinalReads,
} from '../../testing/recording/workload.ts'

/** The mean time until a client is closed abruptly to simulate a crash. */
const CRASH_INTERVAL_MS = 30_000
const VALUES_PER_SEND_MAX = 4
const VALUE_PADDING_MAX_BYTES = 2_000
/** Shorter than many faults, so that some sends time out with an unknown outcome. */
const DELIVERY_TIMEOUT_MS = 8_000
const REQUEST_TIMEOUT_MS = 3_000
const CONNECT_TIMEOUT_MS = 2_000
const PAUSE_AFTER_FAILURE_MS = 20
const POLL_TIMEOUT_MS = 500

interface WorkloadOptions {
  readonly bootstrap: string
  readonly topic: string
  readonly partitions: number
  readonly producers: number
  readonly consumers: number
  readonly seed: number
  readonly recorder: HistoryRecorder
  readonly clock: Clock
  /** Milliseconds since the start of the chaos test. */
  readonly nowMs: () => number
  /** Aborts the workload, including operations in flight. */
  readonly signal: AbortSignal
}

export class ChaosWorkload {
  readonly partitionKeys: readonly TopicPartitionKey[]
  /** Unexpected client errors, such as failed assertions. Errors from the cluster are recorded as operation results instead. */
  readonly failures: string[] = []
  readonly #options: WorkloadOptions
  readonly #producersAbort = new AbortController()
  readonly #consumersAbort = new AbortController()
  readonly #producerLoops: readonly Promise<void>[]
  readonly #consumerLoops: readonly Promise<void>[]

  constructor(options: WorkloadOptions) {
    const { topic, partitions, seed } = options
    this.#options = options
    this.partitionKeys = Array.from({ length: partitions }, (_, partition) =>
      topicPartitionKey(topic, partition),
    )
    this.#producerLoops = Array.from({ length: options.producers }, (_, i) =>
      this.#produce(`p${i + 1}`, seededRandom(seed + 1_000 + i)),
    )
    this.#consumerLoops = Array.from({ length: options.consumers }, (_, i) =>
      this.#consume(seededRandom(seed + 2_000 + i)),
    )
  }

  async stopProducing(): Promise<void> {
    this.#producersAbort.abort()
    await Promise.all(this.#producerLoops)
  }

  async stopConsuming(): Promise<void> {
    this.#consumersAbort.abort()
    await Promise.all(this.#consumerLoops)
  }

  /** Rereads the whole topic with new clients, as the final check for lost records (JEP-2). */
  async readAll(timeoutMs: number): Promise<readonly DrainResult[]> {
    const { recorder, nowMs, clock, consumers, seed, signal } = this.#options
    // Make all deadlines expire once the run is interrupted.
    const abortableClock: Clock = {
      ...clock,
      monotonicMs: () => (signal.aborted ? Infinity : clock.monotonicMs()),
    }
    const clients = Array.from({ length: Math.max(1, consumers) }, () => this.#createClient())
    const readers = clients.map((client) => this.#createConsumer(client, seededRandom(seed)))
    try {
      return await runFinalReads({
        recorder,
        nowMs,
        clock: abortableClock,
        keys: this.partitionKeys,
        timeoutMs,
        consumers: readers,
      })
    } finally {
      await Promise.all(clients.map((client) => client.close()))
    }
  }

  #createClient(): Client {
    return createClient({
      bootstrap: this.#options.bootstrap,
      connectTimeoutMs: CONNECT_TIMEOUT_MS,
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
      log: null,
    })
  }

  #createConsumer(client: Client, random: Random): RecordedConsumer {
    const { recorder, nowMs, clock } = this.#options
    return new RecordedConsumer({
      recorder,
      nowMs,
      client,
      clock,
      codec: paddedCodec(random, VALUE_PADDING_MAX_BYTES),
      consumer: { requestTimeoutMs: REQUEST_TIMEOUT_MS },
    })
  }

  #produce(name: string, random: Random): Promise<void> {
    const { recorder, nowMs } = this.#options
    let sent = 0
    const nextValue = (): string => `${name}-${++sent}`
    return this.#withCrashingClients(this.#producersAbort.signal, random, async (client, isRunning) => {
      const producer = new RecordedProducer({
        recorder,
        nowMs,
        client,
        codec: paddedCodec(random, VALUE_PADDING_MAX_BYTES),
        producer: {
          deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
          requestTimeoutMs: REQUEST_TIMEOUT_MS,
          maxBlockMs: DELIVERY_TIMEOUT_MS,
        },
      })
      const loop = { random, keys: this.partitionKeys, isRunning, valuesMax: VALUES_PER_SEND_MAX, nextValue }
      await produceLoop(producer, loop, (key, values) => backOffOnFailure(producer.send(key, values)))
      return producer
    })
  }

  #consume(random: Random): Promise<void> {
    return this.#withCrashingClients(this.#consumersAbort.signal, random, async (client, isRunning) => {
      const consumer = this.#createConsumer(client, random)
      const poll = (): Promise<void> => backOffOnFailure(consumer.poll({ timeoutMs: POLL_TIMEOUT_MS }))
      // The loop sometimes switches to a random subset of the partitions. With `last`, it then continues after the last record that it
      // read, and starts newly assigned partitions at their beginning.
      await consumeLoop(consumer, { random, keys: this.partitionKeys, isRunning, from: ['last'] }, poll)
      return consumer
    })
  }

  /** Runs `work` repeatedly, each time with a new client that is closed at a random moment to simulate a crash. */
  async #withCrashingClients(
    stop: AbortSignal,
    random: Random,
    work: (client: Client, isRunning: () => boolean) => Promise<RecordedProducer | RecordedConsumer>,
  ): Promise<void> {
    const { signal } = this.#options
    try {
      while (!stop.aborted && !signal.aborted) {
        const client = this.#createClient()
        let hasCrashed = false
        const crash = (): void => {
          hasCrashed = true
          client.close({ timeoutMs: 0 }).catch(() => {})
        }
        const timer = setTimeout(crash, CRASH_INTERVAL_MS / 2 + random.below(CRASH_INTERVAL_MS))
        signal.addEventListener('abort', crash)
        const recorded = await work(client, () => !stop.aborted && !hasCrashed)
        await (hasCrashed ? recorded.crash() : recorded.close())
        clearTimeout(timer)
        signal.removeEventListener('abort', crash)
        await client.close({ timeoutMs: 0 })
      }
    } catch (thrown) {
      this.failures.push(
        `a client failed: ${thrown instanceof Error ? (thrown.stack ?? thrown.message) : String(thrown)}`,
      )
    }
  }
}

async function backOffOnFailure(operation: Promise<OperationOutcome>): Promise<void> {
  if ((await operation).type !== 'ok') await delay(PAUSE_AFTER_FAILURE_MS)
}

const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** Pads each value to a random size by repeating it, so that a corrupt record decodes to a value that was never sent. */
export function paddedCodec(random: Random, paddingMax: number): ValueCodec {
  return {
    encode: (value) => encoder.encode(padValue(value, random.below(paddingMax + 1))),
    decode(bytes) {
      const text = decoder.decode(bytes)
      const end = text.indexOf(' ')
      const value = text.slice(0, end)
      const length = Number(text.slice(end + 1, text.indexOf(' ', end + 1)))
      const isIntact =
        end > 0 && Number.isSafeInteger(length) && length >= 0 && text === padValue(value, length)
      return isIntact ? value : `damaged record of ${bytes.length} bytes: ${text.slice(0, 80)}`
    },
  }
}

function padValue(value: string, length: number): string {
  return `${value} ${length} ${value.repeat(Math.ceil(length / value.length)).slice(0, length)}`
}
