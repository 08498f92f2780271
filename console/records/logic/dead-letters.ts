import type { ConsumerRecord, DeadLetterInfo } from '../../../src/client/browser.ts'
import { parseDeadLetter, parseReplayedRecord } from '../../../src/model/queues/dead-letter-format.ts'

/** Returns null for any other record. The copies in a retry topic have the same headers, but are no dead letters. */
export function asDeadLetter(record: ConsumerRecord): DeadLetterInfo | null {
  return parseReplayedRecord(record) === null ? parseDeadLetter(record) : null
}

export function isDeadLetter(record: ConsumerRecord): boolean {
  return asDeadLetter(record) !== null
}
