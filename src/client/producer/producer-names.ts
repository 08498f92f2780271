// The record fields and options that the low-level sends take: those of a producer, a session and a transaction.
import { checkOptionName, type OptionNames, requireObject } from '../common/options.ts'
import type { ProducerRecord } from '../common/records.ts'
import { DELAY_NAMES, writeNames } from '../common/write-options.ts'

const RECORD_FIELDS = ['topic', 'key', 'value', 'headers', 'partition', 'timestampMs', 'dependsOn'] as const

const IN_RECORD = [RECORD_FIELDS, 'Put it into the record.'] as const
const TIMEOUT = [['timeout', 'timeoutMs'], 'Pass { signal: AbortSignal.timeout(ms) } instead.'] as const

const RECORD_NAMES = writeNames(
  RECORD_FIELDS,
  [
    [[...DELAY_NAMES, 'signal'], 'It is an option, so pass it in the second argument of send.'],
    [['tx'], 'Call tx.send(record) instead.'],
    [['retry'], 'Call send(value, { retry }) of a typed topic.'],
    [['acks', 'compression'], 'It is an option of client.producer().'],
  ],
  'record field',
)

export const PRODUCER_SEND_NAMES: OptionNames = writeNames(['signal', ...DELAY_NAMES], [IN_RECORD, TIMEOUT])

export const PRODUCER_CANCEL_NAMES: OptionNames = writeNames(['signal'], [TIMEOUT])

export const TRANSACTION_SEND_NAMES: OptionNames = writeNames(DELAY_NAMES, [
  IN_RECORD,
  [['signal', 'timeoutMs'], 'It is an option of client.transaction().'],
])

/**
 * Throws INVALID_ARGUMENT for a field that a record does not have. This runs for every record, so it compares the usual names in place.
 * `offset` and `leaderEpoch` pass, so that a consumed record can be forwarded as `{ ...record, topic }`.
 */
export function checkRecordFields(record: ProducerRecord): void {
  for (const name in requireObject(record, 'a record')) {
    if (name === 'topic' || name === 'value' || name === 'key' || name === 'headers') continue
    if (name === 'partition' || name === 'timestampMs' || name === 'offset' || name === 'leaderEpoch')
      continue
    checkOptionName(record, name, RECORD_NAMES, 'send')
  }
}
