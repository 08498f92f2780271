// Tells the compiler from the options of `consumer()` whether it creates a member of a group or a standalone consumer.

import type { IfCalled } from '../common/argument-inference.ts'
import type { Consumer } from '../consumer/consumer.ts'
import type { ConsumerOptions } from '../consumer/consumer-options.ts'
import type { GroupConsumer } from './group-consumer.ts'
import type { GroupConsumerOptions } from './group-options.ts'

/** The kind is `Open` while the compiler knows nothing about the options. */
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
