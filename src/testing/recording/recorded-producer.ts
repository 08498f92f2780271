// The producer of the fault tests. It records each send in the history, the list of all client operations that the checker later searches
// for lost, duplicated and reordered records. As in Jepsen, an outcome is `ok`, `fail`, or `info` if it is unknown.
import type { Client } from '../../client/client.ts'
import type { Receipt } from '../../client/common/records.ts'
import type { Producer } from '../../client/producer/producer.ts'
import type { ProducerOptions } from '../../client/producer/producer-options.ts'
import {
  parseTopicPartitionKey,
  type SendMicroOp,
  type TopicPartitionKey,
} from '../../core/history-checker/history.ts'
import {
  errorOutcome,
  type OperationOutcome,
  type OperationResult,
  RecordedProcess,
  type RecordedProcessOptions,
  textCodec,
  type ValueCodec,
} from './recorded-process.ts'

interface RecordedProducerOptions extends RecordedProcessOptions {
  readonly client: Client
  /** Producer options. With `acks: 0` every send is recorded with an unknown outcome (`info`). */
  readonly producer?: ProducerOptions
  readonly codec?: ValueCodec
  /** Returns the record key for a value. Default: records have no key. */
  readonly recordKeyOf?: (value: string) => string | null
}

export interface SendOutcome extends OperationOutcome {
  /** null where a value's offset is unknown. */
  readonly offsets: readonly (number | null)[]
}

/** Records the sends of a real producer. One send at a time; each may carry several values. */
export class RecordedProducer {
  readonly #options: RecordedProducerOptions
  readonly #process: RecordedProcess
  #producer: Producer | null = null

  constructor(options: RecordedProducerOptions) {
    this.#options = options
    this.#process = new RecordedProcess(options)
  }

  /** The logical client id (Jepsen's process) under which the next send is recorded. */
  get process(): number {
    return this.#process.id
  }

  /**
   * Sends values to one partition, in order. Cluster errors are returned as outcomes, not thrown.
   * @param values must be unique within the partition
   * @throws VltavaError INVALID_ARGUMENT if the key is not `topic/partition`; nothing is recorded then
   */
  async send(key: TopicPartitionKey, values: string | readonly string[]): Promise<SendOutcome> {
    const { topic, partition } = parseTopicPartitionKey(key)
    const { codec = textCodec, recordKeyOf = () => null } = this.#options
    const sent = typeof values === 'string' ? [values] : values
    const steps: readonly SendMicroOp[] = sent.map((value) => ['send', key, value])
    let offsets: readonly (number | null)[] = sent.map(() => null)
    const outcome = await this.#process.run({ f: 'send', steps }, async () => {
      this.#producer ??= this.#options.client.producer(this.#options.producer ?? {})
      const producer = this.#producer
      const results = await Promise.allSettled(
        sent.map((value) =>
          producer.send({ topic, partition, key: recordKeyOf(value), value: codec.encode(value) }),
        ),
      )
      offsets = results.map(acknowledgedOffset)
      return { ...sendOutcome(results), operation: { f: 'send', steps: withOffsets(steps, offsets) } }
    })
    if (outcome.type === 'info') await this.close()
    return { ...outcome, offsets }
  }

  /** Drops the producer, like a crashed client. The next send creates a new one under a new process id. */
  async crash(): Promise<void> {
    await this.#process.run({ f: 'crash' }, () => Promise.resolve({ type: 'info', error: null }))
    await this.close()
  }

  /** Closes the producer without recording an event. A later send creates a new one. */
  async close(): Promise<void> {
    const producer = this.#producer
    this.#producer = null
    // Every send has already been awaited, so there is nothing to flush.
    await producer?.close({ timeoutMs: 0 })
  }
}

function acknowledgedOffset(result: PromiseSettledResult<Receipt>): number | null {
  return result.status === 'fulfilled' && result.value.offset >= 0 ? result.value.offset : null
}

function withOffsets(
  steps: readonly SendMicroOp[],
  offsets: readonly (number | null)[],
): readonly SendMicroOp[] {
  return steps.map(([f, key, value], i) => {
    const offset = offsets[i] ?? null
    return offset === null ? [f, key, value] : [f, key, value, offset]
  })
}

/** `ok` if all values were acknowledged, `fail` if all were definitely rejected, otherwise `info`. */
function sendOutcome(results: readonly PromiseSettledResult<Receipt>[]): OperationResult {
  const failures = results
    .filter((result) => result.status === 'rejected')
    .map(({ reason }) => errorOutcome(reason))
  const indefinite = failures.find(({ type }) => type === 'info')
  if (indefinite !== undefined) return indefinite
  if (failures.length > 0)
    return { ...failures[0]!, type: failures.length === results.length ? 'fail' : 'info' }
  return { type: results.every((result) => acknowledgedOffset(result) !== null) ? 'ok' : 'info', error: null }
}
