import type { ConsumerRecord } from '../../../src/client/browser.ts'
import { parseDeadLetter, parseReplayedRecord } from '../../../src/client/group/dead-letter-format.ts'

/** The copies in a retry topic have the same headers, but are no dead letters. */
export function isDeadLetter(record: ConsumerRecord): boolean {
  return parseDeadLetter(record) !== null && parseReplayedRecord(record) === null
}
