// Finds a compression codec with which a single large record stays within its topic's limit.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { BatchBuilder, type RecordInput } from '../../formats/record/batch-builder.ts'
import { compressBatch } from '../../formats/record/batch-compression.ts'
import type { CompressionType } from '../../formats/record/batch-format.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'

/** Most portable first. gzip's window is only 32 KiB, and zstd may be unavailable. */
const FALLBACK_CODECS = ['gzip', 'zstd', 'lz4', 'snappy'] as const

/** The preferred codec, then the others that this process can write. */
export function codecsToFit(preferred: CompressionType, cpu: ChecksumsAndCodecs): readonly CompressionType[] {
  return [
    preferred,
    ...FALLBACK_CODECS.filter((codec) => codec !== preferred && cpu.codec(codec).compress !== null),
  ]
}

/** The first codec that makes the record fit; null if none does. Throws the errors of `BatchBuilder.tryAppend`. */
export function fittingCodec(
  record: RecordInput,
  codecs: readonly CompressionType[],
  { cpu, maxBytes }: { readonly cpu: ChecksumsAndCodecs; readonly maxBytes: number },
): CompressionType | null {
  const builder = new BatchBuilder({ cpu, maxBytes: BATCH_ABSOLUTE_MAX_BYTES })
  builder.tryAppend(record)
  const batch = builder.build()
  return codecs.find((codec) => compressBatch(batch, codec, cpu).length <= maxBytes) ?? null
}
