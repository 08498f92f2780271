// WebSocket masking (RFC 6455 section 5.3), four bytes at a time. Without its native addon, ws goes byte by byte.
import { viewOf } from '../../../base/bytes.ts'

export const MASK_BYTES = 4

/** The key that ends a frame header, as it applies from byte `payloadOffset` of the payload. */
export function maskingKey(header: Uint8Array, headerEnd: number, payloadOffset = 0): number {
  let key = 0
  for (let i = 0; i < MASK_BYTES; i++)
    key |= header[headerEnd - MASK_BYTES + ((payloadOffset + i) & 3)]! << (8 * i)
  return key
}

/** Masks or unmasks in place. By default, the range is a payload that follows its frame header. */
export function toggleMask(
  bytes: Uint8Array,
  start: number,
  end: number,
  key: number = maskingKey(bytes, start),
): void {
  if (key === 0) return
  const view = viewOf(bytes)
  let position = start
  for (; position + MASK_BYTES <= end; position += MASK_BYTES)
    view.setInt32(position, view.getInt32(position, true) ^ key, true)
  for (let i = 0; position + i < end; i++) bytes[position + i]! ^= key >> (8 * i)
}
