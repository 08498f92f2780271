// The options of `append`, `get`, `update` and `erase`, and of a send with an id.
import { isWellFormed } from '../../../base/unicode.ts'
import type { Duration } from '../../../base/units.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../../model/ids.ts'
import { APPEND_TIMEOUT_MAX_MS } from '../../../model/keys.ts'
import { SIGNAL_OPTION } from '../../common/abort.ts'
import {
  booleanOption,
  checkOptionName,
  integerOption,
  isNonNegativeInteger,
  type Option,
  type OptionTable,
  requireObject,
  showValue,
} from '../../common/options.ts'
import { tokenOption } from '../../common/token.ts'
import { durationOption } from '../../common/unit-options.ts'
import { type DelayOptions, GUARD_NAMES, writeNames } from '../../common/write-options.ts'
import type { Condition } from '../../keys/append-item.ts'
import { parseVersion } from '../../keys/versions.ts'
import type { JobRetryOptions } from '../../queues/job-retry.ts'
import { type ReadFrom, readFromOption } from '../../reads/replica-choice.ts'

interface WriteOptions {
  /** Headers of each record, by name. A header `vltava-id` is left out, because that name holds the id. Default: none. */
  readonly headers?: Readonly<Record<string, string | Uint8Array | undefined>> | undefined
  /** A token of the records that these causally depend on, as for `send`. Default: none. */
  readonly dependsOn?: string | null | undefined
  /** Timeout including retries. `'100ms'` to `'5m'`, default `'30s'`. */
  readonly timeout?: Duration | undefined
  /** Aborts the call, which then rejects with ABORTED. The records may be stored unless the error is `definite`. Default: none. */
  readonly signal?: AbortSignal | null | undefined
}

/** The options of `topic.append()`. All are optional, but a condition that is `undefined` is an error. */
export interface AppendOptions extends WriteOptions {
  /** Appends only if this is the version of the key's latest record; with null, only if the key is absent. Default: no condition. */
  readonly ifVersion?: string | null
  /** Appends only if the partition ends at this offset. It needs no key index. Default: no condition. */
  readonly ifEndOffset?: Offset
  /** While the log has an append with this key and id, the call returns its receipt and stores nothing. 1 to 1,024 bytes. Default: random. */
  readonly id?: string | undefined
  /** The partition to write to. Default: chosen by the hash of the key, or else of the id. */
  readonly partition?: PartitionIndex | undefined
}

/** The options of `topic.send()` with an id. Only `id` is required. */
export interface SendWithIdOptions<Key = string> extends WriteOptions, Pick<DelayOptions, 'delay' | 'at'> {
  /** While the log has a record that was sent with this key and id, the call returns its receipt and stores nothing. 1 to 1,024 bytes. */
  readonly id: string
  /** The key, which chooses the partition. Default: no key, so the id chooses it. */
  readonly key?: Key | null | undefined
  /** With `'until-finished'`, the id is free once every queue of the topic has finished its job. Default: once its record is deleted. */
  readonly unique?: 'until-finished' | undefined
  /** For a job: its own attempts and backoff, within the bounds of its queue. Default: those of the queue. */
  readonly retry?: JobRetryOptions | undefined
}

/** The options of `topic.update()`. All are optional. */
export interface UpdateOptions extends WriteOptions {
  /** As for `append`. A repeat still calls the function, but returns the original's receipt and value. Default: random. */
  readonly id?: string | undefined
  /** How often the function may run before a conflict fails the call. 1 to 10,000, default 100. */
  readonly attempts?: number | undefined
}

/** The options of `topic.get()`. All are optional. */
export interface GetOptions {
  /** A consistency token or a version: the result is no older. Only a read from a follower needs it. Default: none. */
  readonly after?: string | null | undefined
  /**
   * The replica to read. Only `'leader'`, the default, is linearizable. If another replica lacks the client's own writes or those of
   * `after`, the leader is read instead; with a broker id the call fails.
   */
  readonly readFrom?: ReadFrom | undefined
  /** Refuses a `readFrom` that could return an older record. A read from the leader is linearizable either way. Default false. */
  readonly linearizable?: boolean | undefined
  /**
   * How long the chosen replica may take to catch up. At most `'5m'`. Default: `'500ms'` for `'any'` and `'nearest'`, `'5s'` for a
   * broker id, and `timeout` for `'leader'`.
   */
  readonly maxWait?: Duration | undefined
  /** Timeout including retries. `'100ms'` to `'5m'`, default `'30s'`. */
  readonly timeout?: Duration | undefined
  /** Aborts the call, which then rejects with ABORTED. Default: none. */
  readonly signal?: AbortSignal | null | undefined
}

interface ErasureCallOptions {
  /** How long the call may take, retries included; at most 5 minutes. Default 30 seconds. */
  readonly timeout?: Duration | undefined
  /** Ends the call with ABORTED. Default: none. */
  readonly signal?: AbortSignal | null | undefined
}

/** The options of `topic.erase()`. */
export interface EraseOptions extends ErasureCallOptions {
  /**
   * While the log has an erasure with this key and id, the call returns its receipt and erases nothing. So a repeat spares what was
   * written since the first call. 1 to 1,024 bytes. Default: random.
   */
  readonly id?: string | undefined
}

/** The options of `topic.erasureStatus()`. */
export interface ErasureStatusOptions extends ErasureCallOptions {
  /** The offset in the receipt of `erase`. It is needed once retention or compaction has removed the marker. Default: none. */
  readonly offset?: Offset | undefined
}

export const TIMEOUT_DEFAULT_MS = 30_000
export const UPDATE_ATTEMPTS_DEFAULT = 100

/** Accepts any value here, because the option is validated later, when the record is encoded. */
const CHECKED_BY_ENCODER: Option<unknown> = { allowed: 'anything', check: () => true }

export const CALL_OPTIONS: OptionTable = {
  timeout: durationOption({ min: 100, max: APPEND_TIMEOUT_MAX_MS, fallback: TIMEOUT_DEFAULT_MS }),
  signal: SIGNAL_OPTION,
}

export const ID_OPTION: Option<string | undefined> = {
  fallback: { value: undefined },
  allowed: 'well-formed text that is not empty',
  check: (value) => typeof value === 'string' && value !== '' && isWellFormed(value),
}

const ITEM_OPTIONS: OptionTable = {
  id: ID_OPTION,
  headers: CHECKED_BY_ENCODER,
  dependsOn: tokenOption(),
}

// An option without a `fallback` rejects an explicit `undefined`. The two conditions have none on purpose: otherwise `ifVersion:
// current?.version` would silently make the append unconditional when `current` is null.
export const APPEND_OPTIONS: OptionTable = {
  ifVersion: {
    allowed: 'a version, or null for an absent key (as in current?.version ?? null)',
    check: (value) => value === null || typeof value === 'string',
  },
  ifEndOffset: { allowed: 'an integer from 0', check: isNonNegativeInteger },
  ...ITEM_OPTIONS,
  partition: CHECKED_BY_ENCODER,
  ...CALL_OPTIONS,
}

const DELAY_OPTIONS: OptionTable = { delay: CHECKED_BY_ENCODER, at: CHECKED_BY_ENCODER }

const JOB_OPTIONS: OptionTable = {
  key: CHECKED_BY_ENCODER,
  ...ITEM_OPTIONS,
  unique: {
    fallback: { value: undefined },
    allowed: '"until-finished"',
    check: (value) => value === 'until-finished',
  },
  retry: CHECKED_BY_ENCODER,
  ...DELAY_OPTIONS,
}

export const SEND_WITH_ID_OPTIONS: OptionTable = { ...JOB_OPTIONS, ...CALL_OPTIONS }

export const RECORD_WITH_ID_OPTIONS: OptionTable = { value: CHECKED_BY_ENCODER, ...JOB_OPTIONS }

export const SEND_ALL_WITH_ID_OPTIONS: OptionTable = { ...CALL_OPTIONS, ...DELAY_OPTIONS }

export const UPDATE_OPTIONS: OptionTable = {
  ...ITEM_OPTIONS,
  attempts: integerOption({ min: 1, max: 10_000, fallback: UPDATE_ATTEMPTS_DEFAULT }),
  ...CALL_OPTIONS,
}

export const GET_OPTIONS: OptionTable = {
  linearizable: booleanOption(false),
  after: tokenOption(),
  readFrom: readFromOption(),
  maxWait: durationOption({ min: 0, max: 300_000, fallback: null }),
  ...CALL_OPTIONS,
}

export const ERASE_OPTIONS: OptionTable = { id: ID_OPTION, ...CALL_OPTIONS }

export const ERASURE_STATUS_OPTIONS: OptionTable = {
  ...CALL_OPTIONS,
  offset: integerOption({ min: 0, max: Number.MAX_SAFE_INTEGER, fallback: 0 }),
}

/** Why these options of a plain send cannot go with an id or a condition. */
const PLAIN_SEND_OPTIONS: ReadonlyMap<string, string> = new Map([
  ['tx', 'a transaction takes no ids or conditions'],
  ['delay', 'only send and sendAll can delay a record'],
  ['at', 'only send and sendAll can delay a record'],
  ['timerId', 'a timer id replaces the earlier record, and an id keeps it'],
  ['timestamp', 'the leader sets the timestamp of a record with an id or a condition'],
  ['partition', 'the key or the id chooses the partition'],
])

/**
 * Throws INVALID_ARGUMENT for an unknown or invalid option. Unlike `resolveOptions`, it visits only the given options and allocates
 * nothing, because it runs for every record.
 */
export function checkOptions(table: OptionTable, options: object, method: string): void {
  if (options instanceof AbortSignal)
    throw invalidArgument(method, 'pass the AbortSignal in an object, as { signal }')
  for (const name in requireObject(options, method)) checkOption(table, options, name, method)
  // The loop above misses the getters of a class, so check the id and the conditions by name.
  if (Object.getPrototypeOf(options) !== Object.prototype)
    for (const name of GUARD_NAMES) if (name in options) checkOption(table, options, name, method)
}

function checkOption(table: OptionTable, options: object, name: string, method: string): void {
  const value = (options as Record<string, unknown>)[name]
  if (Object.hasOwn(table, name)) {
    const { fallback, check, allowed } = table[name]!
    if ((value === undefined && fallback !== undefined) || check(value)) return
    throw invalidArgument(method, `option "${name}" must be ${allowed}, got ${showValue(value)}`)
  }
  const reason = table === GET_OPTIONS ? undefined : PLAIN_SEND_OPTIONS.get(name)
  if (reason !== undefined) {
    if (value === undefined) return
    throw invalidArgument(method, `leave out "${name}": ${reason}`)
  }
  const known = Object.keys(table)
  // This throws unless the unknown option is undefined and no condition. Only writes take `headers`. For them, `writeNames` adds a hint to
  // the error: the call that takes the option, or its likely spelling.
  checkOptionName(options, name, 'headers' in table ? writeNames(known) : { known }, method)
}

export function toCondition({ ifVersion, ifEndOffset }: AppendOptions): Condition {
  if (ifVersion === undefined)
    return ifEndOffset === undefined ? { type: 'none' } : { type: 'end-offset', offset: ifEndOffset }
  if (ifEndOffset !== undefined)
    throw invalidArgument('append', 'give "ifVersion" or "ifEndOffset", not both')
  return ifVersion === null ? { type: 'absent' } : { type: 'version', version: parseVersion(ifVersion) }
}

export function invalidArgument(method: string, problem: string): VltavaError {
  return new VltavaError('INVALID_ARGUMENT', `${method}: ${problem}.`)
}
