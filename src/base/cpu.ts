// biome-ignore-all lint/style/noRestrictedGlobals: Interfaces here name the type Promise, but nothing makes one.
// The interfaces of the CPU-bound functions that each platform implements in its fastest way: checksums, compression codecs and hashes.

export interface ChecksumsAndCodecs {
  /** CRC-32C (RFC 3720 appendix B.4) as an unsigned integer; `previous` continues an earlier checksum. */
  crc32c(bytes: Uint8Array, previous?: number): number
  encodeUtf8(text: string): Uint8Array
  /** Malformed input becomes U+FFFD; it never throws. */
  decodeUtf8(bytes: Uint8Array): string
  /** Loads the codec on first use. */
  codec(name: CodecName): Codec
  /**
   * Decoders that also refuse what Kafka's Java client cannot read. Absent in browsers, where no broker runs. Their result is only
   * borrowed: the next decompression by any codec of this object may overwrite it.
   */
  readonly strict?: Pick<ChecksumsAndCodecs, 'codec'>
}

/** HMAC for authenticating with the cluster secret. Only servers need it. */
export interface Mac {
  hmacSha256(key: Uint8Array, data: Uint8Array): Uint8Array
  /** Constant-time comparison. Inputs of different length are unequal. */
  equal(a: Uint8Array, b: Uint8Array): boolean
}

export type CodecName = 'gzip' | 'snappy' | 'lz4' | 'zstd'

/** `level` defaults to that of the codec. Snappy and LZ4 have only one. */
export type Compress = (bytes: Uint8Array, level?: number) => Uint8Array

export type BackgroundCompress = (bytes: Uint8Array, level: number) => Promise<Uint8Array>

/** Compressors that run on another thread, for the codecs that can take seconds. The caller keeps its batches in order. */
export type BackgroundCompressors = Readonly<Partial<Record<CodecName, BackgroundCompress>>>

/** A compression codec. It is synchronous, so batches stay in order. */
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

export type HashName = 'SHA-256' | 'SHA-512'

export const HASH_BYTES: Readonly<Record<HashName, number>> = { 'SHA-256': 32, 'SHA-512': 64 }

export interface Pbkdf2Params {
  readonly salt: Uint8Array
  readonly iterations: number
}

/** Hash functions for SCRAM authentication. They return promises because Web Crypto is asynchronous. */
export interface Hashing {
  digest(hash: HashName, data: Uint8Array): Promise<Uint8Array>
  /** `text` is encoded as UTF-8. */
  hmac(hash: HashName, key: Uint8Array, text: string): Promise<Uint8Array>
  /** PBKDF2 with an output of one digest (`Hi` in RFC 5802). It takes milliseconds, so it runs off the event loop. */
  stretch(hash: HashName, password: string, pbkdf2: Pbkdf2Params): Promise<Uint8Array>
}
