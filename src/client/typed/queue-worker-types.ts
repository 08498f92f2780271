// The type of the handler of `client.work()`, which takes jobs from several typed topics at once.
// The topics can have different types of values and keys. So the handler's record is a union with one member for each topic, and a check
// such as `record.topic === 'emails'` narrows `record.value` and `record.key` to the types of that topic. This file has only types.
import type { Topic, TopicKey, TopicValue } from './topic.ts'
import type { QueueRecord, ResultHandler, ResultRecord } from './workers/queue-worker-handler.ts'

/** The name of a topic as a literal type, if the compiler knows it. */
type TopicName<T> = T extends Topic<unknown, unknown, never, never, infer Name> ? Name : string

/**
 * From a union of topics, keeps each topic whose value or key type is narrower than that of the whole union. With a topic of `Email` and
 * one of `Sms`, it keeps both, because neither holds `Email | Sms`. The result is `never` if all topics have the same types. `T extends
 * unknown` applies the test to each topic, while `All` remains the whole union.
 */
type Distinct<T, All = T> = T extends unknown
  ? [TopicValue<All>, TopicKey<All>] extends [TopicValue<T>, TopicKey<T>]
    ? never
    : T
  : never

/**
 * The type of `record.topic` for the topic `T`. It is `string`, which narrows nothing, if the topics are in an array that is no tuple, or
 * if they all have the same types. In those cases the compiler may have merged several topics into one type, and kept only one of their
 * names.
 */
type NarrowingName<T, Topics extends readonly unknown[]> = number extends Topics['length']
  ? string
  : [Distinct<Topics[number]>] extends [never]
    ? string
    : TopicName<T>

/** The record of one topic. `Result` is `never` for a worker that stores no results. */
type NamedRecord<Name, Value, Key, Result> = ([Result] extends [never]
  ? QueueRecord<Value, Key>
  : ResultRecord<Value, Key, Result>) & { readonly topic: Name }

/** The union of the records of all topics. */
type RecordOfTopics<Topics extends readonly unknown[], Result> = {
  [I in keyof Topics]: NamedRecord<
    NarrowingName<Topics[I], Topics>,
    TopicValue<Topics[I]>,
    TopicKey<Topics[I]>,
    Result
  >
}[number]

/** The handler of `client.work()`. Comparing the record's `topic` with a name narrows its `value` and `key`. */
export type TopicsHandler<Topics extends readonly unknown[], Result = never> = [Result] extends [never]
  ? (record: RecordOfTopics<Topics, never>) => unknown
  : (record: RecordOfTopics<Topics, Result>) => ReturnType<ResultHandler<never, never, Result>>
