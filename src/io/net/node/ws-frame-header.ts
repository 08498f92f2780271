// The layout of a WebSocket frame header (RFC 6455 section 5.2).
import { MASK_BYTES } from './ws-mask.ts'

/** In the first byte. */
export const FIN_BIT = 0x80
export const FIN_AND_BINARY_OPCODE = 0x82
/** In the second byte. Its other bits are the payload length, or one of the two marks below. */
export const MASK_BIT = 0x80
export const LENGTH_OF_16_BITS = 126
export const LENGTH_OF_64_BITS = 127

/** Needs the first two bytes of the header at `start`. */
export function frameHeaderBytes(bytes: Uint8Array, start: number): number {
  const second = bytes[start + 1]!
  const length = second & ~MASK_BIT
  const lengthBytes = length === LENGTH_OF_64_BITS ? 8 : length === LENGTH_OF_16_BITS ? 2 : 0
  return 2 + lengthBytes + (second >= MASK_BIT ? MASK_BYTES : 0)
}

/** Needs the header at `start` up to its masking key. */
export function framePayloadBytes(bytes: Uint8Array, start: number): number {
  const length = bytes[start + 1]! & ~MASK_BIT
  if (length < LENGTH_OF_16_BITS) return length
  const end = start + (length === LENGTH_OF_16_BITS ? 4 : 10)
  let payloadBytes = 0
  for (let i = start + 2; i < end; i++) payloadBytes = payloadBytes * 256 + bytes[i]!
  return payloadBytes
}
