import { plainRate } from '../../base/units.ts'
import type { ProducerOptions } from '../../client/producer/producer-options.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { CommonOptions } from '../terminal/client-options.ts'
import {
  parseAcks,
  parseCompression,
  parseConfigs,
  parseDuration,
  parseInteger,
  parseOptionalInteger,
  parseQuantity,
} from '../terminal/text-options.ts'
import type { TopicSpec } from './bench-topic.ts'
import { LATENCY_HEADER_BYTES } from './bench-values.ts'
import type { LoadSpec } from './load.ts'

export const DEFAULT_DURATION = '10s'
/** Limits the benchmark's memory use, since each producer can buffer 32 MiB. */
export const PRODUCERS_MAX = 32

export interface BenchOptions extends CommonOptions {
  readonly records?: string
  readonly duration?: string
}

export interface WriteOptions extends BenchOptions {
  readonly size: string
  readonly keys?: string
  readonly rate?: string
  readonly producers: string
  readonly acks: string
  readonly compression: string
  readonly linger: string
  readonly partitions?: string
  readonly replicationFactor?: string
  readonly config: readonly string[]
  readonly append?: boolean
}

export type WriteBenchmarkKind = 'produce' | 'latency'
export type BenchLimits = Pick<LoadSpec, 'records' | 'durationMs'>

export interface WriteBenchmarkConfig {
  readonly load: LoadSpec
  /** The number of distinct keys; null for records without a key. */
  readonly keyCount: number | null
  readonly producerCount: number
  readonly producerOptions: ProducerOptions
  readonly topic: TopicSpec
}

export function parseLimits({ records, duration }: BenchOptions): BenchLimits {
  return {
    records: parseCount(records, '--records', Number.MAX_SAFE_INTEGER) ?? Number.POSITIVE_INFINITY,
    durationMs:
      duration === undefined
        ? Number.POSITIVE_INFINITY
        : parseDuration(duration, { option: '--duration', minMs: 100, maxMs: 86_400_000 }),
  }
}

export function parseWriteBenchmarkConfig(
  kind: WriteBenchmarkKind,
  name: string,
  options: WriteOptions,
): WriteBenchmarkConfig {
  const min = kind === 'latency' ? LATENCY_HEADER_BYTES : 1
  const configs = parseConfigs(options.config, '--config')
  return {
    load: {
      ...parseLimits(options.records === undefined ? { duration: DEFAULT_DURATION, ...options } : options),
      sizeBytes: parseQuantity(options.size, {
        option: '--size',
        unit: 'bytes',
        min,
        max: BATCH_ABSOLUTE_MAX_BYTES,
      }),
      rate: parseCount(options.rate && plainRate(options.rate, 'count'), '--rate', 100_000_000),
    },
    keyCount: parseCount(options.keys, '--keys', 1_000_000_000),
    producerCount: parseInteger(options.producers, { option: '--producers', min: 1, max: PRODUCERS_MAX }),
    producerOptions: {
      acks: parseAcks(options.acks),
      compression: parseCompression(options.compression),
      lingerMs: parseQuantity(options.linger, { option: '--linger', unit: 'ms', min: 0, max: 60_000 }),
    },
    topic: {
      name,
      partitions: parseCount(options.partitions, '--partitions', 2 ** 31 - 1),
      replicationFactor: parseCount(options.replicationFactor, '--replication-factor', 2 ** 31 - 1),
      configs,
      allowNonEmpty: options.append === true,
    },
  }
}

function parseCount(text: string | undefined, option: string, max: number): number | null {
  return parseOptionalInteger(text, { option, min: 1, max })
}
