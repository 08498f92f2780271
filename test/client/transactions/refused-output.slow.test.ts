import { it } from 'vitest'
import type { ProducerRecord } from '../../../src/index.ts'
import { expectDeadLetters } from './refused-output-checks.ts'

/** Does not compress to 4 KiB. */
const NOISE = Array.from({ length: 2_000 }, (_, i) => Math.sin(i)).join()

it.each<[string, string, Partial<ProducerRecord>, Record<string, string>?]>([
  ['an old timestamp', 'INVALID_TIMESTAMP', { timestampMs: 1 }],
  ['a size above a lowered limit', 'RECORD_TOO_LARGE', { value: NOISE }, { 'max.message.bytes': '4096' }],
  ['no key, once the topic is compacted', 'INVALID_RECORD', { key: null }, { 'cleanup.policy': 'compact' }],
])('output with %s -> only its record is a dead letter, and no handler runs twice', (_, code, fault, set) =>
  expectDeadLetters(code, fault, set),
)
