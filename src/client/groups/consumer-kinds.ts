// Tells the compiler from the options of `consumer()` whether it creates a member of a group or a standalone consumer:
// - `consumer({ group: 'billing', topics: ['orders'] })` is checked against `GroupConsumerOptions`, and returns a `GroupConsumer`.
// - `consumer({ topic: 'orders' })` is checked against `ConsumerOptions`, and returns a `Consumer`.
// - A misspelled option does not compile, which it would if the parameter's type were just a type parameter.
//
// `Fields` stands for the properties of the call's argument. Outside a call, as in `ReturnType`, `IfCalled` chooses `Consumer`.

import type { IfCalled } from '../common/argument-inference.ts'
import type { Consumer } from '../consumer/consumer.ts'
import type { ConsumerOptions } from '../consumer/consumer-options.ts'
import type { GroupConsumer } from './group-consumer.ts'
import type { GroupConsumerOptions } from './group-options.ts'

/**
 * Chooses `Group` if the options have `topics` or `group`, and otherwise `Standalone`. It chooses `Open` while the compiler knows nothing
 * about the options, so that `Fields` has every string as a key.
 */
type ByKind<Fields, Group, Standalone, Open> = string extends keyof Fields
  ? Open
  : [Fields] extends [{ readonly topics: unknown } | { readonly group: unknown }]
    ? Group
    : Standalone

/** The options of `consumer()`: `GroupConsumerOptions` or `ConsumerOptions`. The compiler infers `Fields` from a call. */
export type ConsumerArgument<Fields> = [Fields] extends [unknown]
  ? ByKind<Fields, GroupConsumerOptions, ConsumerOptions, GroupConsumerOptions | ConsumerOptions>
  : // This branch is never taken, but the compiler infers `Fields` from it.
    (GroupConsumerOptions | ConsumerOptions) & { [Name in keyof Fields]: Fields[Name] }

/** What `consumer()` returns: a `GroupConsumer` if the options have `group` and `topics`, and otherwise a `Consumer`. */
export type ConsumerFor<Fields> = IfCalled<
  Fields,
  ByKind<Fields, GroupConsumer, Consumer, GroupConsumer & Consumer>,
  Consumer
>
