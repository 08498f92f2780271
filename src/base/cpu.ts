// CPU-bound functions that each platform implements in its fastest way.
import type { Codec, CodecName } from './codec.ts'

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
