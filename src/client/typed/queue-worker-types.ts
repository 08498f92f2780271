// The types with which the `topic` of a record narrows its `value` and `key` in `client.work()`.

import type { Topic, TopicKey, TopicValue } from './topic.ts'
import type { QueueRecord, ResultHandler, ResultRecord } from './workers/queue-worker-handler.ts'

type TopicName<T> = T extends Topic<unknown, unknown, never, never, infer Name> ? Name : string

/** Those of the topics whose records do not have the type of all records. */
type Distinct<T, All = T> = T extends unknown
  ? [TopicValue<All>, TopicKey<All>] extends [TopicValue<T>, TopicKey<T>]
    ? never
    : T
  : never

/** The compiler merges topics of one type, as in an array variable, and keeps one of the names. So those do not narrow. */
type NarrowingName<T, Topics extends readonly unknown[]> = number extends Topics['length']
  ? string
  : [Distinct<Topics[number]>] extends [never]
    ? string
    : TopicName<T>

type NamedRecord<Name, Value, Key, Result> = ([Result] extends [never]
  ? QueueRecord<Value, Key>
  : ResultRecord<Value, Key, Result>) & { readonly topic: Name }

/** The last member never occurs. It lets a `default` after all names use the record, as programs of 0.4.0 may. */
type RecordOfTopics<Topics extends readonly unknown[], Result> =
  | {
      [I in keyof Topics]: NamedRecord<
        NarrowingName<Topics[I], Topics>,
        TopicValue<Topics[I]>,
        TopicKey<Topics[I]>,
        Result
      >
    }[number]
  | NamedRecord<'', never, never, Result>

/** The handler of `client.work()`. Comparing the record's `topic` with a name narrows its `value` and `key`. */
export type TopicsHandler<Topics extends readonly unknown[], Result = never> = [Result] extends [never]
  ? (record: RecordOfTopics<Topics, never>) => unknown
  : (record: RecordOfTopics<Topics, Result>) => ReturnType<ResultHandler<never, never, Result>>
