import { COMPRESSION_TYPES } from '../../formats/record/batch-format.ts'
import { VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import {
  booleanOption,
  choiceOption,
  integerOption,
  type OptionsInput,
  type ResolvedOptions,
  resolveOptions,
} from '../common/options.ts'

const KIB = 1024
const MIB = 1024 * KIB

const PRODUCER_OPTIONS = {
  /**
   * When a record is acknowledged. `'all'`: once every in-sync replica has it (fsynced, with `flush.messages` 1). `1`: once the
   * leader has written it. `0`: once it is passed to the socket, so records can be lost silently. Kafka's `acks`. Default
   * `'all'`.
   */
  acks: choiceOption(['all', 1, 0], 'all'),
  /**
   * Adds sequence numbers to batches, so that retries create no duplicates and five batches per partition can be in flight in
   * order. Requires `acks: 'all'`. Kafka's `enable.idempotence`. Default true, or false with `acks` 0 or 1.
   */
  idempotence: booleanOption(true),
  /**
   * How long a batch waits for more records while its partition is idle. Rarely needed: records accumulate anyway while a batch
   * is in flight, and lingering delays a single `await send()`. Kafka's `linger.ms` (5 in Kafka). 0 to 60,000 ms, default 0.
   */
  lingerMs: integerOption({ min: 0, max: 60_000, fallback: 0 }),
  /**
   * Maximum batch size, reached only under load. A single record may be larger; the topic's `max.message.bytes`,
   * `maxRequestBytes` and `bufferBytes` take precedence if smaller. Smaller batches lower the throughput.
   * Kafka's `batch.size` (16 KiB in Kafka). 512 to 8,388,608 bytes, default 262,144.
   */
  batchBytes: integerOption({ min: 512, max: BATCH_ABSOLUTE_MAX_BYTES, fallback: 256 * KIB }),
  /**
   * The compression codec: `'none'`, `'gzip'`, `'snappy'`, `'lz4'` or `'zstd'`. A batch that would not shrink is sent
   * uncompressed. `batchBytes` and `bufferBytes` apply before compression; `maxRequestBytes` and the topic's `max.message.bytes`
   * after it, for records of up to 8 MiB. `'zstd'` needs Node 22.15, Bun, or the package `zstd-napi`.
   * Kafka's `compression.type`. Default `'none'`.
   */
  compression: choiceOption(COMPRESSION_TYPES, 'none'),
  /**
   * Maximum bytes of batches per produce request, which also limits the size of a record. Kafka's `max.request.size`. 1,024 to
   * 8,388,608 bytes, default 8,388,608, which leaves the topic's `max.message.bytes` as the effective limit.
   */
  maxRequestBytes: integerOption({
    min: KIB,
    max: BATCH_ABSOLUTE_MAX_BYTES,
    fallback: BATCH_ABSOLUTE_MAX_BYTES,
  }),
  /**
   * Maximum bytes of unacknowledged records. When the buffer is full, `send` waits and `enqueue` returns false. Kafka's
   * `buffer.memory`. 65,536 to 4,294,967,296 bytes, default 33,554,432.
   */
  bufferBytes: integerOption({ min: 64 * KIB, max: 4096 * MIB, fallback: 32 * MIB }),
  /**
   * How long `send` and `writable` wait for buffer space, and a record for its topic's metadata. Kafka's `max.block.ms`. 0 to
   * 3,600,000 ms, default 60,000.
   */
  maxBlockMs: integerOption({ min: 0, max: 3_600_000, fallback: 60_000 }),
  /**
   * Total time to deliver a record, including retries. Records share their batch's deadline, so one can fail up to 5 % early. The
   * timeout restarts while a quota or a slow link delays the producer, and excludes time in which the process is paused. Kafka's
   * `delivery.timeout.ms`. 100 to 86,400,000 ms, default 120,000.
   */
  deliveryTimeoutMs: integerOption({ min: 100, max: 86_400_000, fallback: 120_000 }),
  /**
   * Timeout of one attempt, which also limits how long the leader waits for the in-sync replicas. Transfer time on a slow link
   * does not count. Kafka's `request.timeout.ms`. 100 to 3,600,000 ms, default 30,000.
   */
  requestTimeoutMs: integerOption({ min: 100, max: 3_600_000, fallback: 30_000 }),
  /**
   * Backoff before the first retry. It doubles with each further one, and jitter shortens it by up to half. Kafka's
   * `retry.backoff.ms` (100 in Kafka). 1 to 60,000 ms, default 50.
   */
  retryBackoffMs: integerOption({ min: 1, max: 60_000, fallback: 50 }),
  /** Maximum backoff between retries. Kafka's `retry.backoff.max.ms`. 1 to 60,000 ms, default 1,000. */
  retryBackoffMaxMs: integerOption({ min: 1, max: 60_000, fallback: 1_000 }),
} as const

/** The options of `client.producer()`. All are optional. */
export type ProducerOptions = OptionsInput<typeof PRODUCER_OPTIONS>
export type ResolvedProducerOptions = ResolvedOptions<typeof PRODUCER_OPTIONS>

export function resolveProducerOptions(input: ProducerOptions): ResolvedProducerOptions {
  const options = resolveOptions(PRODUCER_OPTIONS, input, 'producer')
  if (options.acks === 'all') return options
  if (input.idempotence !== true) return { ...options, idempotence: false }
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `producer: option "idempotence" needs acks "all", got acks ${options.acks}. Leave one of the two out.`,
  )
}
