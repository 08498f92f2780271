// Formats and parses the version of a key, which is a consistency token with exactly one position. This is a fast path for the format of
// common/token.ts, whose general code would take a quarter of the client's time in an append.
import { crc32c } from '../../base/crc32c.ts'
import type { TokenPosition } from '../common/token.ts'

const DIGITS = '0123456789abcdefghijklmnopqrstuvwxyz'
const CHECKSUM_DIGITS = 7
/** With these few digits, no number can be out of range. */
const VERSION_PATTERN =
  /^v1\.([\w-]{22})([\w-]{7})([\w-]{4})\.0-([0-9a-z]{1,5})-([0-9a-z]{1,5})-([0-9a-z]{1,10})\.([0-9a-z]{7})$/

export function formatVersion({ topic, partition, leaderEpoch, offset }: TokenPosition): string {
  const numbers = `${toDigits(partition)}-${toDigits(leaderEpoch + 1)}-${toDigits(offset)}`
  const body = `v1.${topic.topicId}${topic.nameHash}${topic.clusterIdHash}.0-${numbers}`
  return `${body}.${toDigits(checksumOf(body, body.length), CHECKSUM_DIGITS)}`
}

/** Returns null for any other text, which `parseToken` may still accept. */
export function tryParseVersion(text: string): TokenPosition | null {
  const parts = VERSION_PATTERN.exec(text)
  if (parts === null || fromDigits(parts[7]!) !== checksumOf(text, text.length - CHECKSUM_DIGITS - 1))
    return null
  return {
    topic: { topicId: parts[1]!, nameHash: parts[2]!, clusterIdHash: parts[3]!, name: null },
    partition: fromDigits(parts[4]!),
    leaderEpoch: fromDigits(parts[5]!) - 1,
    offset: fromDigits(parts[6]!),
  }
}

function toDigits(value: number, minLength = 1): string {
  let text = ''
  for (let rest = value; rest > 0 || text.length < minLength; ) {
    const digit = rest % DIGITS.length
    text = DIGITS[digit] + text
    rest = (rest - digit) / DIGITS.length
  }
  return text
}

function fromDigits(text: string): number {
  let value = 0
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    value = value * DIGITS.length + (code < 0x61 ? code - 0x30 : code - 0x61 + 10)
  }
  return value
}

function checksumOf(text: string, length: number): number {
  const bytes = new Uint8Array(length)
  for (let i = 0; i < length; i++) bytes[i] = text.charCodeAt(i)
  return crc32c(bytes)
}
