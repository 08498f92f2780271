// The types of `producer.send()`. It resolves to a receipt, or to a timer id if its options have `delay` or `at`, so its result type
// depends on the type of its options. The compiler infers `Given` and `Fields` from those options; common/argument-inference.ts explains
// how.

import type { AbortOptions } from '../common/abort.ts'
import type { CheckedInLiterals, Exclusive, IfAny, IfCalled, Inferred } from '../common/argument-inference.ts'
import type { Receipt } from '../common/records.ts'
import type { DelayOptions, IfDelayed, NotDelayed, TimerIdIfDelayed } from './timer-record.ts'

interface ProducerSendOptions extends AbortOptions, Pick<DelayOptions, 'delay' | 'at'> {}

// The options that a call may pass, where `Fields` has the properties of its argument. `{ delay: '1m', timerId: 'a' }` compiles.
// `{ timerId: 'a' }` does not, because it has no delay, and neither does `{ delay: '1m', at: 0 }`. Outside a call, as in
// `Parameters<Producer['send']>`, only options without a delay are accepted.
type Expected<Fields> = IfCalled<
  Fields,
  CheckedInLiterals<ProducerSendOptions & TimerIdIfDelayed<Fields>, AbortOptions> &
    Exclusive<Fields, 'delay', 'at'>,
  AbortOptions & NotDelayed
>

/** The options of `producer.send()`: `AbortOptions` and `DelayOptions`. The compiler infers the type parameters from a call. */
export type ProducerSendArgument<Given, Fields> = [Given] extends [unknown]
  ? Expected<Fields> | undefined
  : Expected<Fields> & Inferred<Given, Fields>

// Names the result for each member of a union of options: 'timerId' with `delay` or `at`, 'receipt' without them, and both if the type
// leaves that open. Options of the type `any` give a result of the type `any`.
type ResultName<Options> = Options extends unknown
  ? { any: 'any'; known: IfDelayed<Options, 'timerId', 'receipt'> }[IfAny<Options, 'any', 'known'>]
  : never

/** What `producer.send()` resolves to with options of this type: a receipt, the id of a timer, or either. */
export type ProducerSendResult<Options, TimerId = string> = [Options] extends [unknown]
  ? { any: Options; timerId: TimerId; receipt: Receipt }[ResultName<Options>]
  : // This branch is never taken. It lets the compiler infer `TimerId` from the type that the caller expects.
    TimerId extends unknown
    ? never
    : TimerId | Receipt
