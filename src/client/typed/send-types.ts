// The types of the arguments and results of `topic.send()` and `topic.sendAll()`. The result depends on the options: a plain send gives a
// receipt, a send with an `id` an `AppendReceipt`, a delayed send the id of its timer, and a send in an `exactlyOnce` handler nothing.
//
// The compiler infers two views of an argument: `Given` is its own type, and `Fields` has its properties. The helpers are in
// ../common/argument-inference.ts. `Exclusive` refuses options that are set together. `CheckedInLiterals` checks an object literal against
// all options, but a variable only against the common ones. `IfCalled` chooses one type in a call, and another in `Parameters`.
//
// `OptionType<Options, 'id'>` is the type of that option, and includes `Absent` if it may be left out. `IfSet<Option, Type, A, B>` is `A`
// if the option has that type, `B` if it is absent or undefined, and otherwise both. `IfDelayed` chooses in the same way by `delay` and
// `at`. `OnlyWith<Fields, 'id', More>` allows the options `More` only if `Fields` has an `id`.

import type { Duration } from '../../base/units.ts'
import type { AbortOptions } from '../common/abort.ts'
import type {
  Absent,
  CheckedInLiterals,
  Exclusive,
  IfAny,
  IfCalled,
  IfSet,
  Inferred,
  OnlyWith,
  OptionType,
} from '../common/argument-inference.ts'
import type { Receipt } from '../common/records.ts'
import type { DelayOptions } from '../common/write-options.ts'
import type { AppendReceipt } from '../keys/append-api.ts'
import type { Delayed, IfDelayed, NotDelayed, TimerIdIfDelayed } from '../producer/timer-record.ts'
import type { AnyTransaction, Transaction } from '../transactions/transaction.ts'
import type { OutgoingRecord, SendAllOptions, SendOptions } from './codecs/record-encoder.ts'
import type { SendWithIdOptions } from './keys/key-options.ts'

/** The options that every call on timers takes. */
export interface TimerCallOptions extends AbortOptions {
  /** The transaction, or the output of an `exactlyOnce` handler, with which the call takes effect. Default: none. */
  readonly tx?: AnyTransaction | undefined
}

interface IdOptions extends Pick<SendWithIdOptions, 'unique'> {
  /** While the log or a delayed job has this key and id, the call returns the original's receipt and stores nothing. Default: none. */
  readonly id?: string | undefined
}

interface CommonSendOptions<Key> extends Omit<SendOptions<Key>, 'tx'> {
  /** The transaction to send in, or the output of an `exactlyOnce` handler. Its producer is used instead of the topic's. Default: none. */
  readonly tx?: AnyTransaction | undefined
}

interface TopicSendOptions<Key>
  extends CommonSendOptions<Key>,
    Pick<DelayOptions, 'delay' | 'at'>,
    IdOptions {}

interface TopicSendAllRecord<Value, Key> extends OutgoingRecord<Value, Key>, DelayOptions, IdOptions {}

interface CommonSendAllOptions extends AbortOptions {
  /** The transaction to send in, which makes the call atomic, or the output of an `exactlyOnce` handler. Default: none. */
  readonly tx?: AnyTransaction | undefined
}

interface TopicSendAllOptions
  extends CommonSendAllOptions,
    Pick<DelayOptions, 'delay' | 'at'>,
    Pick<SendAllOptions, 'retry'> {}

interface SendAllWithIdsOptions extends TopicSendAllOptions {
  /** Only for records with an `id`: the timeout of each record, including retries. `'100ms'` to `'5m'`, default `'30s'`. */
  readonly timeout?: Duration | undefined
}

// Options that must not compile together. `{ delay: '1m', at: date }` and `{ id: 'a', tx }` are errors. An option whose type includes
// `undefined` does not count as set, so the running call must check that case.
type Conflicts<Fields> = Exclusive<Fields, 'delay', 'at' | 'timestamp'> &
  Exclusive<Fields, 'at', 'timestamp'> &
  Exclusive<Fields, 'id', 'partition' | 'timerId' | 'timestamp' | 'tx'>

// What `send` accepts. `{ delay: '1m', timerId: 'a' }` compiles, but a literal with only `timerId`, or with a misspelled option, does not.
// The three exported argument types wrap such a type in `[Given] extends [unknown]`, which is always true. Their other branch exists only
// so that the compiler infers `Given` and `Fields` from it.
type ExpectedBySend<Key, Fields> = IfCalled<
  Fields,
  CheckedInLiterals<TopicSendOptions<Key> & TimerIdIfDelayed<Fields>, CommonSendOptions<Key>> &
    Conflicts<Fields>,
  SendOptions<Key> & NotDelayed
>

/** The options of `topic.send()`. The compiler infers `Given` and `Fields` from a call. */
export type SendArgument<Key, Given, Fields> = [Given] extends [unknown]
  ? ExpectedBySend<Key, Fields> | undefined
  : ExpectedBySend<Key, Fields> & Inferred<Given, Fields>

type ExpectedRecord<Value, Key, Fields> = IfCalled<
  Fields,
  CheckedInLiterals<TopicSendAllRecord<Value, Key>, OutgoingRecord<Value, Key>> & Conflicts<Fields>,
  Omit<OutgoingRecord<Value, Key>, 'timestamp'> & Delayed
>

/** One of the records of `topic.sendAll()`. The compiler infers `Given` and `Fields` from a call. */
export type SendAllRecord<Value, Key, Given, Fields> = [Given] extends [unknown]
  ? ExpectedRecord<Value, Key, Fields>
  : ExpectedRecord<Value, Key, Fields> & Inferred<Given, Fields>

// What `sendAll` accepts as options. A literal may have `timeout` only if the records have an `id`.
type ExpectedBySendAll<Fields, RecordFields> = IfCalled<
  Fields,
  CheckedInLiterals<
    TopicSendAllOptions & OnlyWith<RecordFields, 'id', SendAllWithIdsOptions>,
    CommonSendAllOptions
  > &
    Exclusive<Fields, 'delay', 'at'>,
  TimerCallOptions
>

/** The options of `topic.sendAll()`. The compiler infers the type parameters from a call. */
export type SendAllArgument<Given, Fields, RecordFields> = [Given] extends [unknown]
  ? ExpectedBySendAll<Fields, RecordFields> | undefined
  : ExpectedBySendAll<Fields, RecordFields> & Inferred<Given, Fields>

/**
 * The possible results of a send, by name. The types below compute a name, and look the result up here only at the end. If they formed a
 * union of the results themselves, editors and the declarations of a user's library would show it under the name of an internal type.
 */
interface Results<Options> {
  readonly receipt: Receipt
  readonly receiptOfId: AppendReceipt
  readonly receiptOfOptionalId: Receipt & Partial<AppendReceipt>
  readonly timerId: string
  readonly receipts: Receipt[]
  readonly receiptsOfIds: AppendReceipt[]
  readonly timerIds: string[]
  /** The output of an `exactlyOnce` handler is written later, so there is no receipt. */
  readonly nothing: undefined
  /** Options of the type `any` say nothing about the result. */
  readonly any: Options
}

/**
 * `Then`, unless `Tx` is the output of an `exactlyOnce` handler, which is written later. Here and below, `{ a: X; b: Y }[Condition]` is an
 * if-else whose condition yields 'a' or 'b'. Unlike nested conditional types, it also works for a generic caller's type parameter. `T
 * extends unknown` computes the result for each member of a union.
 */
type IfWrittenNow<Tx, Then> = Tx extends unknown
  ? { now: Then; later: 'nothing' }[IfAny<
      Tx,
      'later',
      [Tx] extends [Transaction | Absent | undefined] ? 'now' : 'later'
    >]
  : never

/** The name of the result for records without an id: `IfLater` if the options delay them, and otherwise `IfNow`. */
type WithoutId<Options, IfLater, IfNow> = Options extends unknown
  ? { any: 'any'; known: IfDelayed<Options, IfLater, IfWrittenNow<OptionType<Options, 'tx'>, IfNow>> }[IfAny<
      Options,
      'any',
      'known'
    >]
  : never

/**
 * The name of the result of `send`. For example, `{ id: 'a' }` gives 'receiptOfId', `{ delay: '1m' }` gives 'timerId', and `{}` gives
 * 'receipt'. An `id` of the type `string | undefined` gives both 'receiptOfId' and 'receiptOfOptionalId'.
 */
type OfRecord<Options> = Options extends unknown
  ? IfSet<
      OptionType<Options, 'id'>,
      string,
      'receiptOfId',
      WithoutId<
        Options,
        'timerId',
        [OptionType<Options, 'id'>] extends [Absent | undefined] ? 'receipt' : 'receiptOfOptionalId'
      >
    >
  : never

/** For an empty array, and for records of the type `any`. Only records with an id take a `timeout`. */
type OfAnyRecords<Options> = WithoutId<
  Options,
  'timerIds',
  [Options] extends [{ readonly timeout: unknown }] ? 'receiptsOfIds' : 'receipts'
>

/** The name of the result of `sendAll`. */
type OfRecords<Item, Options> = Item extends unknown
  ? {
      any: OfAnyRecords<Options>
      known: IfSet<
        OptionType<Item, 'id'>,
        string,
        'receiptsOfIds',
        IfCalled<Item, IfDelayed<Item, 'timerIds', WithoutId<Options, 'timerIds', 'receipts'>>, 'timerIds'>
      >
    }[string extends keyof Item ? 'any' : 'known']
  : never

/** What `topic.send()` resolves to with options of this type: a receipt, the id of a timer, nothing, or a union of those. */
export type SendResult<Options> = [Options] extends [unknown] ? Results<Options>[OfRecord<Options>] : never

/**
 * What `topic.sendAll()` resolves to with records and options of these types: receipts, ids of timers, nothing, or a union of those.
 * It is a number if `Iterate` is the method with which an async iterable is read.
 */
export type SendAllResult<Item, Options, Iterate = unknown> = [Item, Options] extends [unknown, unknown]
  ? { stream: number; list: Results<Options>[OfRecords<Item, Options>] }[IfAny<
      Iterate,
      'list',
      [Iterate] extends [() => unknown] ? 'stream' : 'list'
    >]
  : never
