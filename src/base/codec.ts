// Compression codecs. They are synchronous, so batches stay in order.

export type CodecName = 'gzip' | 'snappy' | 'lz4' | 'zstd'

/** `level` defaults to that of the codec. Snappy and LZ4 have only one. */
export type Compress = (bytes: Uint8Array, level?: number) => Uint8Array

export type BackgroundCompress = (bytes: Uint8Array, level: number) => Promise<Uint8Array>

/** Compressors that run on another thread, for the codecs that can take seconds. The caller keeps its batches in order. */
export type BackgroundCompressors = Readonly<Partial<Record<CodecName, BackgroundCompress>>>

export interface Codec {
  /** null if this process can only decompress the format. */
  readonly compress: Compress | null
  /** Decompresses, or throws CodecError. Memory and time are bounded by `maxBytes` and the input size, not by declared sizes. */
  expand(bytes: Uint8Array, maxBytes: number): Uint8Array
}

/** The compressed input is malformed, or decompresses beyond the limit. */
export class CodecError extends Error {
  override readonly name = 'CodecError'
  readonly kind: 'broken' | 'too-large'

  constructor(kind: 'broken' | 'too-large', message: string = kind) {
    super(message)
    this.kind = kind
  }
}

/** Java's gzip and snappy decoders recurse for each empty stream in a row, and overflow their stack at several thousand. */
export const EMPTY_STREAMS_MAX = 2_000

export function unreadableByJavaError(problem: string): CodecError {
  return new CodecError('broken', `${problem}, so Kafka's Java consumers could not read it`)
}

/** Compares `name` rather than using `instanceof`: the CLI's codec bundle has its own copy of the class. */
export function isCodecError(thrown: unknown): thrown is CodecError {
  return thrown instanceof Error && thrown.name === 'CodecError'
}

export function createLazyCodecCache(create: (name: CodecName) => Codec): (name: CodecName) => Codec {
  const codecs: Partial<Record<CodecName, Codec>> = {}
  return (name) => {
    codecs[name] ??= create(name)
    return codecs[name]
  }
}
