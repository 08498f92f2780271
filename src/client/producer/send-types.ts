// The types of `producer.send()`. It resolves to a receipt, or to a timer id if its options have `delay` or `at`, so its result type
// depends on the type of its options. The compiler infers `Given` and `Fields` from those options; common/argument-inference.ts explains
// how.

import type { AbortOptions } from '../common/abort.ts'
import type { CheckedInLiterals, Exclusive, IfAny, IfCalled, Inferred } from '../common/argument-inference.ts'
import type { Receipt } from '../common/records.ts'
import type { DelayOptions, IfDelayed, NotDelayed, TimerIdIfDelayed } from './timer-record.ts'

interface ProducerSendOptions extends AbortOptions, Pick<DelayOptions, 'delay' | 'at'> {}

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
