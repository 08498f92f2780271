// What the handlers of Kafka's admin requests share. Such a request is a list of entries, such as topics or partitions, and each entry
// succeeds or fails independently. An entry that changes the metadata becomes a native request to the active controller.
import { groupBy } from '../../base/collections.ts'
import { SchemaError } from '../../base/schema.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import {
  type AccessImage,
  type ClusterImage,
  noSuchPartitionMessage,
  type PartitionImage,
  topicNamed,
} from '../../core/metadata/cluster-image.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import {
  KAFKA_ADMIN_CHANGES_AT_ONCE_MAX,
  KAFKA_ADMIN_ENTRIES_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
} from '../../model/limits.ts'
import { type EntryResult, KAFKA_ERRORS, toKafkaError } from '../serving/kafka-errors.ts'

export const SUCCESS: EntryResult = { errorCode: KAFKA_ERRORS.NONE, errorMessage: null }

const DUPLICATE_ENTRY: EntryResult = {
  errorCode: KAFKA_ERRORS.INVALID_REQUEST,
  errorMessage: 'The request names this twice; name it once.',
}
export const TOO_MANY_ENTRIES: EntryResult = {
  errorCode: KAFKA_ERRORS.INVALID_REQUEST,
  errorMessage: `A request takes ${KAFKA_ADMIN_ENTRIES_MAX} entries; send the rest in another.`,
}

/** Converts a thrown value, a native wire error, or null (success) to Kafka's error fields. */
export function toEntryResult(error: unknown): EntryResult {
  return error === null ? SUCCESS : toKafkaError(error, 'admin')
}

/**
 * Processes entries concurrently and returns their results in order. Duplicate entries get a single error, and none of them runs.
 * The entries past KAFKA_ADMIN_ENTRIES_MAX do not run either: they keep the error with which every outcome starts.
 * @param identify the response fields that identify an entry
 * @param run returns the other response fields, or throws
 */
export async function processEntries<Entry, Id extends object, Result extends object>(
  entries: readonly Entry[],
  identify: (entry: Entry) => Id,
  run: (entry: Entry) => Result | Promise<Result>,
  concurrency = KAFKA_ADMIN_CHANGES_AT_ONCE_MAX,
): Promise<(Id & EntryResult & Partial<Result>)[]> {
  const groups = [...groupBy(entries, (entry) => JSON.stringify(identify(entry))).values()]
  const outcomes = groups.map(([entry]) => ({ ...identify(entry!), ...TOO_MANY_ENTRIES }))
  // The concurrent `work` loops share this iterator, so each entry is processed once.
  const waiting = groups.slice(0, KAFKA_ADMIN_ENTRIES_MAX).entries()
  const work = async (): Promise<void> => {
    for (const [i, group] of waiting) {
      try {
        Object.assign(outcomes[i]!, SUCCESS, group.length > 1 ? DUPLICATE_ENTRY : await run(group[0]!))
      } catch (thrown) {
        Object.assign(outcomes[i]!, toEntryResult(thrown))
      }
    }
  }
  await Promise.all(Array.from({ length: Math.min(concurrency, groups.length) }, work))
  return outcomes as (Id & EntryResult & Partial<Result>)[]
}

/** Reads users, ACLs or quotas. Fails until the metadata is loaded, since an empty list would be wrong (SEC-38). */
export function describeSecurityMetadata<Response>(
  { guard }: BrokerNode,
  describe: (image: AccessImage) => Response,
): Response | EntryResult {
  const { image } = guard.metadata
  try {
    return image === null ? toEntryResult(new VltavaError('BROKER_FENCED')) : describe(image)
  } catch (thrown) {
    return toEntryResult(thrown)
  }
}

export interface NamedPartition {
  readonly topic: string
  readonly partitionIndex: number
}

/** Like `processEntries`, for partitions. All run at once, because each may wait for other replicas. */
export async function processPartitions<
  Entry extends { readonly partitionIndex: number },
  Result extends object,
>(
  topics: readonly { readonly name: string; readonly partitions: readonly Entry[] }[],
  run: (entry: Entry & NamedPartition) => Result | Promise<Result>,
): Promise<(NamedPartition & EntryResult & Partial<Result>)[]> {
  // Identify topics by index: a name can be 32 KB, and would be repeated for each partition.
  const named = [...groupBy(topics, ({ name }) => name)]
  const entries = named.flatMap(([topic, lists], topicIndex) =>
    lists.flatMap(({ partitions }) => partitions.map((entry) => ({ ...entry, topic, topicIndex }))),
  )
  const outcomes = await processEntries(
    entries,
    ({ topicIndex, partitionIndex }) => ({ topicIndex, partitionIndex }),
    run,
    KAFKA_ADMIN_ENTRIES_MAX,
  )
  return outcomes.map((result) => ({ ...result, topic: named[result.topicIndex]![0] }))
}

export function groupRowsByTopic<Row extends { readonly topic: string }>(
  rows: readonly Row[],
): { readonly name: string; readonly partitions: Row[] }[] {
  return [...groupBy(rows, ({ topic }) => topic)].map(([name, partitions]) => ({ name, partitions }))
}

export function requirePartition(
  image: ClusterImage,
  { topic: name, partitionIndex }: NamedPartition,
): PartitionImage & { readonly topicId: TopicId } {
  // Truncate the topic name, because each partition's error repeats it. One character over the maximum still matches no topic.
  const topic = topicNamed(image, name.slice(0, TOPIC_NAME_MAX_CHARACTERS + 1))
  const partition = topic.partitions[partitionIndex]
  if (partition !== undefined) return { ...partition, topicId: topic.topicId }
  throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', noSuchPartitionMessage(topic, partitionIndex))
}

/** A null topic list selects all partitions. */
export function partitionFilter(
  topics: readonly { readonly topic: string; readonly partitions: readonly number[] }[] | null,
): (topic: string, partitionIndex: number) => boolean {
  if (topics === null) return () => true
  const wanted = new Map<string, ReadonlySet<number>>()
  for (const [name, lists] of groupBy(topics, ({ topic }) => topic)) {
    wanted.set(name, new Set(lists.flatMap(({ partitions }) => partitions)))
  }
  return (topic, partitionIndex) => wanted.get(topic)?.has(partitionIndex) ?? false
}

/** Below the 30 s request timeout of Java and kafkajs, so that they receive the error. */
const TIMEOUT_DEFAULT_MS = 25_000
/** The largest timeout that the native APIs accept. */
const TIMEOUT_MAX_MS = 300_000

/** In Kafka a timeout of 0 or less means "do not wait"; here it selects the default. */
export function effectiveTimeout(requestedMs: number): number {
  return requestedMs > 0 ? Math.min(requestedMs, TIMEOUT_MAX_MS) : TIMEOUT_DEFAULT_MS
}

/** Forwards the native requests for one Kafka request to the controller, within one shared timeout. */
export function controllerForwarder(
  broker: BrokerNode,
  requestedMs = 0,
): <A extends AnyApi>(api: A, request: Omit<RequestOf<A>, 'timeoutMs'>) => Promise<ResponseOf<A>> {
  const { clock } = broker.environment
  const startMs = clock.monotonicMs()
  return async <A extends AnyApi>(api: A, fields: Omit<RequestOf<A>, 'timeoutMs'>) => {
    const timeoutMs = effectiveTimeout(requestedMs) - Math.floor(clock.monotonicMs() - startMs)
    if (timeoutMs <= 0) {
      throw new VltavaError(
        'REQUEST_TIMED_OUT',
        'The time of the request was up before this change was tried; send it again.',
      )
    }
    return broker.forward(api, validateNativeRequest(api, { ...fields, timeoutMs }))
  }
}

/** Kafka's fields allow more values than the native schema, and a malformed request must not be sent to a peer. */
function validateNativeRequest<A extends AnyApi>({ request: schema }: A, request: unknown): RequestOf<A> {
  try {
    return schema.decode(schema.encode(request), 'request')
  } catch (thrown) {
    throw thrown instanceof SchemaError ? new VltavaError('INVALID_REQUEST', thrown.message) : thrown
  }
}
