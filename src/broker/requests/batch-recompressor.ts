// Converts produced batches to the compression.type of their topic. The records keep their bytes, and the header keeps everything
// but codec, size and CRC, so deduplication is unaffected (ADR 52).
import { concatBytes } from '../../base/bytes.ts'
import type { BackgroundCompress } from '../../base/codec.ts'
import { RateLimitedLog } from '../../base/rate-limited-log.ts'
import { hasBatchNotIn } from '../../formats/record/batch-compression.ts'
import { type CompressionType, compressionOf } from '../../formats/record/batch-format.ts'
import { recordBytes, withRecords } from '../../formats/record/batch-rewrite.ts'
import { VltavaError } from '../../model/errors.ts'
import { COMPRESSED_BATCHES_MAX, RECOMPRESSION_GROWTH_MAX_BYTES } from '../../model/limits.ts'
import type { TopicCounters } from '../common/broker-counters.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { TopicLimits } from '../partition/role-context.ts'

/**
 * Batches up to this size are compressed on the main thread. That takes a few milliseconds at any level of gzip and zstd, and usually less
 * than a hand-over to another thread.
 */
const INLINE_MAX_BYTES = 32 * 1024

/** What a topic converts batches to. */
export interface Recompression {
  readonly compression: CompressionType
  /** undefined for a codec without levels. */
  readonly level: number | undefined
  readonly maxBytes: number
}

interface ValidatedBatch {
  readonly batch: Uint8Array
  /** The uncompressed records; null if the batch already has the topic's codec. */
  readonly records: Uint8Array | null
}

/** @returns null if the topic stores these batches, which need not be valid, as they are. */
export function recompressionFor(limits: TopicLimits, batches: Uint8Array): Recompression | null {
  const { compressionType = 'producer', gzipLevel, zstdLevel, maxMessageBytes: maxBytes } = limits
  if (compressionType === 'producer' || limits.isInternal === true) return null
  const compression = compressionType === 'uncompressed' ? 'none' : compressionType
  if (!hasBatchNotIn(batches, compression)) return null
  const level = compression === 'gzip' ? gzipLevel : compression === 'zstd' ? zstdLevel : undefined
  return { compression, level, maxBytes }
}

export class BatchRecompressor {
  readonly #environment: BrokerEnvironment
  readonly #warnings: RateLimitedLog
  /** The bytes by which conversions have enlarged the batches that are not yet written. */
  #unwrittenGrowthBytes = 0

  constructor(environment: BrokerEnvironment) {
    this.#environment = environment
    this.#warnings = new RateLimitedLog(environment)
  }

  /** Whether `recompress` may return a promise. */
  mayUseThread(target: Recompression | null): boolean {
    return target !== null && this.#backgroundCompressor(target) !== undefined
  }

  /**
   * Validates batches for the leader, and returns what it should append.
   * @throws VltavaError as `LeaderRole.validate`; MESSAGE_TOO_LARGE if a converted batch is, and SERVER_BUSY.
   */
  recompress(
    role: LeaderRole,
    append: { readonly batches: Uint8Array; readonly acks: -1 | 0 | 1; readonly counters: TopicCounters },
    target: Recompression,
  ): Uint8Array | Promise<Uint8Array> {
    const { batches, acks, counters } = append
    const { compression, level } = target
    const validated: ValidatedBatch[] = []
    role.validate(batches, acks, (batch, decompressed) => {
      if (validated.length === COMPRESSED_BATCHES_MAX) throw tooManyBatchesError()
      const records = compressionOf(batch, 0) === compression ? null : (decompressed ?? recordBytes(batch))
      validated.push({ batch, records })
    })
    // The log will not store a retry, so it must neither cost a conversion nor fail by one.
    if (role.log.producers.state.isDuplicate(batches)) return batches
    const toConvert = validated.filter(({ records }) => records !== null)
    const compress =
      compression === 'none'
        ? (bytes: Uint8Array) => bytes
        : this.#environment.cpu.codec(compression).compress
    if (compress === null) {
      counters.batchesLackingCodec += toConvert.length
      this.#warnOfMissingCodec(role, compression)
      return batches
    }
    if (this.#unwrittenGrowthBytes >= RECOMPRESSION_GROWTH_MAX_BYTES) throw diskBehindError()
    const finish = (encoded: readonly (Uint8Array | null)[]): Uint8Array => {
      const converted = validated.map(({ batch }, i) => this.#rebuild(batch, encoded[i] ?? null, target))
      counters.recompressedBatches += toConvert.length
      return concatBytes(converted)
    }
    const inBackground = this.#backgroundCompressor(target)
    const sizeBytes = toConvert.reduce((sum, { records }) => sum + records!.length, 0)
    if (inBackground === undefined || sizeBytes <= INLINE_MAX_BYTES)
      return finish(validated.map(({ records }) => records && compress(records, level)))
    return compressInTurn(validated, (records) => inBackground(records, level!)).then(finish)
  }

  /** Charges what a conversion added to the request budget, which has counted only the bytes that arrived. */
  holdGrowth(growthBytes: number, written: Promise<void>): void {
    if (growthBytes <= 0) return
    const pool = this.#environment.listenerCapacity?.memoryPool
    const free = (): void => {
      this.#unwrittenGrowthBytes -= growthBytes
      pool?.free(growthBytes)
    }
    this.#unwrittenGrowthBytes += growthBytes
    pool?.hold(growthBytes)
    written.then(free, free)
  }

  #backgroundCompressor({ compression }: Recompression): BackgroundCompress | undefined {
    return compression === 'none' ? undefined : this.#environment.backgroundCompressors?.[compression]
  }

  #rebuild(
    batch: Uint8Array,
    records: Uint8Array | null,
    { compression, maxBytes }: Recompression,
  ): Uint8Array {
    if (records === null) return batch
    const converted = withRecords(batch, { records, compression, cpu: this.#environment.cpu })
    if (converted.length <= maxBytes) return converted
    throw new VltavaError(
      'MESSAGE_TOO_LARGE',
      `A record batch of ${batch.length} bytes has ${converted.length} with the topic's compression.type=` +
        `${compression === 'none' ? 'uncompressed' : compression}; max.message.bytes allows ${maxBytes}. Send smaller batches, ` +
        'raise max.message.bytes (8 MiB at most take effect), or set compression.type=producer.',
    )
  }

  #warnOfMissingCodec({ limits, partition }: LeaderRole, compression: CompressionType): void {
    this.#warnings.warn('compression-codec-missing', {
      topic: limits.topicName,
      partition,
      compression,
      reason:
        'The topic has this compression.type, which the broker cannot write, so batches are stored as they were sent. ' +
        'Run the broker on Node 22.15 or newer, or install the package zstd-napi.',
    })
  }
}

/** Compresses one batch after the other, because the produce path allows each append only one background thread. */
async function compressInTurn(
  batches: readonly ValidatedBatch[],
  compress: (records: Uint8Array) => Promise<Uint8Array>,
): Promise<(Uint8Array | null)[]> {
  const encoded: (Uint8Array | null)[] = []
  for (const { records } of batches) encoded.push(records && (await compress(records)))
  return encoded
}

function tooManyBatchesError(): VltavaError {
  return new VltavaError(
    'MESSAGE_TOO_LARGE',
    `A request may hold ${COMPRESSED_BATCHES_MAX} batches for a partition whose topic sets compression.type. Send fewer at once.`,
  )
}

function diskBehindError(): VltavaError {
  return new VltavaError(
    'SERVER_BUSY',
    "Batches that grow by their topic's compression.type arrive faster than this broker writes them. Send them again later.",
  )
}
