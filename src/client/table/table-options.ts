// The options of a table and of its calls.
import type { VltavaError } from '../../model/errors.ts'
import { SIGNAL_OPTION } from '../common/abort.ts'
import { callbackOption, type Option, type OptionsInput, type ResolvedOptions } from '../common/options.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { durationOption, sizeOption } from '../common/unit-options.ts'
import type { ConsumerProblem } from '../consumer/basic-consumer-options.ts'
import { KEYS_OPTION } from '../reads/key-filter.ts'

export const TABLE_CALL_OPTIONS = {
  /** How long to wait for the table to catch up. `'100ms'` to `'1h'`, default `'30s'`. */
  timeout: durationOption({ min: '100ms', max: '1h', fallback: '30s' }),
  /** Aborts the call, which then rejects with ABORTED. The table stays open. Default: none. */
  signal: SIGNAL_OPTION,
} as const

/** The options of a table's `set`, `delete` and `refresh`. All are optional. */
export interface TableCallOptions extends OptionsInput<typeof TABLE_CALL_OPTIONS> {}

export const TABLE_OPTIONS = {
  keys: KEYS_OPTION as Option<readonly unknown[] | undefined>,
  /**
   * The limit for the encoded keys and values, plus 200 bytes for each key. Beyond it the table fails with BUFFER_FULL; it never
   * evicts. Default `'64MiB'`.
   */
  maxBytes: sizeOption({ min: 1, fallback: '64MiB' }),
  /** How long the first load may take. `'100ms'` to `'1h'`, default `'1m'`. */
  timeout: durationOption({ min: '100ms', max: '1h', fallback: '1m' }),
  /**
   * How long to wait for the transactions that are open at the start. If one stays open, the call throws
   * TRANSACTION_STILL_OPEN. At most `'1h'`, default `'5s'`.
   */
  transactionWait: durationOption({ min: 0, max: '1h', fallback: '5s' }),
  /** Called for a record that cannot be decoded, whose key is then absent. Default: none, so the table fails with DECODE_FAILED. */
  onDecodeError: callbackOption<(error: VltavaError, record: ConsumerRecord) => unknown>(),
  /** Called every 10 seconds while a partition is unreadable, and the table may be out of date. Must not throw. Default: none. */
  onProblem: callbackOption<(problem: ConsumerProblem) => void>(),
  /** Aborting it closes the table. During the first load, the call rejects with ABORTED. Default: none. */
  signal: SIGNAL_OPTION,
} as const

/** The options that `topic.table()` and `openTable()` share. All are optional. */
export interface TableOptions<Key = string> extends Omit<OptionsInput<typeof TABLE_OPTIONS>, 'keys'> {
  /** Loads only these keys, at most 64. The brokers filter the records. Default: all keys. */
  readonly keys?: readonly Key[] | undefined
}

export type ResolvedTableOptions = ResolvedOptions<typeof TABLE_OPTIONS>
