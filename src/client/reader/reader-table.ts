// Feeds a table from a `Reader`, the small client for browsers. Only `vltava/client/table` imports this file, so that web pages without a
// table do not load it.
import { deferred } from '../../base/async/promises.ts'
import { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { closedError } from '../common/options.ts'
import type { TableSource, TopicBounds } from '../table/table-source.ts'
import { tableCodecs } from '../typed/codecs/record-decoder.ts'
import type { TopicFormat } from '../typed/codecs/topic-codecs.ts'
import { ReaderConsumer } from './reader-consumer.ts'
import type { ReaderContext } from './reader-context.ts'
import { ReaderFetcher, TopicMetadata } from './reader-fetcher.ts'
import { resolveReaderConsumerOptions } from './reader-options.ts'

export function readerTableSource(format: TopicFormat, context: ReaderContext): TableSource {
  return {
    ...tableCodecs(format),
    environment: context.environment,
    warnings: context.warnings,
    abortListeners: context.abortListeners,
    createConsumer: (options) => new ReaderConsumer(context, resolveReaderConsumerOptions(options)),
    lookUp: async (choose) => {
      const topic = await lookUpTopic(context, format.topic)
      return { topic, partitions: await lookUpBounds(context, topic.name, choose(topic)) }
    },
  }
}

function lookUpTopic(context: ReaderContext, name: string): Promise<TopicView> {
  const { promise, resolve, reject } = deferred<TopicView>()
  const onUpdate = (): void => {
    const topic = metadata.view.topic(name)
    if (topic !== null) resolve(topic)
  }
  const metadata = new TopicMetadata(context, name, onUpdate, reject)
  return unlessClosed(context, promise).finally(() => metadata.close())
}

/**
 * Asks the leaders where each partition begins and ends, so that the table can tell when it has caught up. A fetcher that starts at the end
 * looks those offsets up first, and `sendRequests(false)` keeps it from fetching any records.
 */
function lookUpBounds(
  context: ReaderContext,
  topic: string,
  partitions: readonly PartitionIndex[],
): Promise<TopicBounds['partitions']> {
  const { promise, resolve, reject } = deferred<TopicBounds['partitions']>()
  const options = resolveReaderConsumerOptions({
    topic,
    partitions,
    from: 'end',
    isolation: 'read_uncommitted',
  })
  const fetcher = new ReaderFetcher(context, options, () => {
    if (fetcher.failure !== null) reject(fetcher.failure)
    else if (fetcher.ends.size === partitions.length) resolve(fetcher.ends)
    else fetcher.sendRequests(false)
  })
  const timer = context.environment.clock.setTimer(options.requestTimeoutMs, () => {
    const failing = [...fetcher.partitions.values()].find(({ errorStreak }) => errorStreak !== null)
    reject(failing?.errorStreak?.lastError ?? new VltavaError('REQUEST_TIMED_OUT'))
  })
  return unlessClosed(context, promise).finally(() => {
    timer.cancel()
    fetcher.stop()
  })
}

function unlessClosed<T>({ consumers }: ReaderContext, work: Promise<T>): Promise<T> {
  const closing = deferred<never>()
  const registration = { stop: (): void => closing.reject(closedError('reader')) }
  consumers.add(registration)
  return Promise.race([work, closing.promise]).finally(() => consumers.delete(registration))
}
