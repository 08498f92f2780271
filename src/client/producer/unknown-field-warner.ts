// Warns about record fields that the producer ignores, such as a misspelled `partiton`. Rejecting them would break old programs.
import { editDistance } from '../../base/edit-distance.ts'
import type { Log } from '../../base/log.ts'
import { misplacedOptionError } from '../common/append-only-options.ts'
import { showValue } from '../common/options.ts'
import type { ProducerRecord } from '../common/records.ts'

const KNOWN_RECORD_FIELDS: readonly (keyof ProducerRecord)[] = [
  'topic',
  'key',
  'value',
  'headers',
  'partition',
  'timestampMs',
  'dependsOn',
]

/** The most unknown field names to warn about: records built from user data can have any number of different fields. */
const WARNINGS_MAX = 16
/** Up to this edit distance, a name counts as a misspelled field. It lets kafkajs's `timestamp` match `timestampMs`. */
const MISSPELLING_DISTANCE_MAX = 2

export class UnknownFieldWarner {
  readonly #log: Log
  readonly #reportedNames = new Set<string>()

  constructor(log: Log) {
    this.#log = log
  }

  /**
   * Logs each unknown name once. Throws for `ifVersion` and `ifEndOffset`, conditions that a plain send cannot honor. This runs for every
   * record, so it allocates nothing for known names.
   */
  check(record: ProducerRecord): void {
    for (const name in record) if (!isKnownRecordField(name)) this.#report(name, record)
  }

  #report(name: string, record: ProducerRecord): void {
    if (name === 'ifVersion' || name === 'ifEndOffset') throw misplacedOptionError('send', name)
    if (this.#reportedNames.size === WARNINGS_MAX || this.#reportedNames.has(name)) return
    this.#reportedNames.add(name)
    this.#log.warn('unknown-record-field', {
      topic: record.topic,
      detail: `The field ${showValue(name)} of a record is ignored. ${remedyFor(name)}`,
    })
  }
}

function remedyFor(name: string): string {
  if (name === 'delay' || name === 'at' || name === 'timerId')
    return `To delay the record, pass it as an option: send(record, { ${name} }).`
  if (name === 'id') return 'To store a record only once, call send(value, { id }) of a typed topic.'
  const meant = KNOWN_RECORD_FIELDS.find((field) => isMisspelling(name, field))
  return meant === undefined ? `A record has ${KNOWN_RECORD_FIELDS.join(', ')}.` : `Did you mean "${meant}"?`
}

function isKnownRecordField(name: string): boolean {
  switch (name) {
    case 'topic':
    case 'key':
    case 'value':
    case 'headers':
    case 'partition':
    case 'timestampMs':
    case 'dependsOn':
      return true
    default:
      // Allow forwarding a consumed record as `{ ...record, topic }`.
      return name === 'offset' || name === 'leaderEpoch'
  }
}

function isMisspelling(name: string, field: string): boolean {
  if (Math.abs(name.length - field.length) > MISSPELLING_DISTANCE_MAX) return false
  const distance = editDistance(name.toLowerCase(), field.toLowerCase())
  return distance <= MISSPELLING_DISTANCE_MAX && distance < name.length
}
