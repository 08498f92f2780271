// The platform-independent reader. It shares the formats, the option checks and the typed layer with Client, but has a smaller
// connection and consumer of its own. docs/adr/0041-the-reader-has-a-consumer-of-its-own.md says why.

import { ASYNC_DISPOSE } from '../../base/async/dispose.ts'
import { checkExistingTopicName } from '../../model/topic-name.ts'
import { requireOwnRequest } from '../common/environment.ts'
import { closedError, type OptionsInput, requireTopicName, resolveOptions } from '../common/options.ts'
import {
  CODEC_OPTIONS,
  type TopicCodecs,
  topicFormat,
  type WithTombstones,
} from '../typed/codecs/topic-codecs.ts'
import { RecordStream, type RecordsOptions } from '../typed/common/record-stream.ts'
import { ReaderConsumer } from './reader-consumer.ts'
import { createReaderContext, type ReaderContext, type ReaderInit } from './reader-context.ts'
import { type ReaderConsumerOptions, resolveReaderConsumerOptions } from './reader-options.ts'

/** The options of `records()` on a reader's topic. They are those of the full client, with fewer options in `consumer`. */
export interface ReaderRecordsOptions<Key = never> extends Omit<RecordsOptions<Key>, 'consumer'> {
  /** Options for fetching, such as `autoOffsetReset` or `onProblem`. Default: none. */
  readonly consumer?: ReaderConsumerOptions | undefined
}

/**
 * A topic with typed keys and values that can only be read, created by `reader.topic()`. It needs no closing.
 * @example
 * ```ts
 * import { createReader, text } from 'vltava/client/reader'
 *
 * const reader = createReader({ bootstrap: '127.0.0.1:7101' })
 * const news = reader.topic('news', { value: text() })
 * for await (const { value } of news.records({ from: new Date(Date.now() - 60_000) })) console.log(value)
 * ```
 */
export interface ReaderTopic<Value, Key = string, KeyInput = unknown> {
  /** The name of the topic. */
  readonly name: string
  /** Internal; for `openTable`. */
  readonly '~parts'?: unknown
  /**
   * Reads the topic in a `for await` loop. The loop throws a retriable UNSUPPORTED_COMPRESSION_TYPE if a batch is compressed and
   * the code that decompresses it cannot be downloaded.
   * @throws VltavaError INVALID_ARGUMENT, CLOSED
   */
  records(options?: ReaderRecordsOptions<KeyInput>): RecordStream<Value, Key>
}

/**
 * A read-only client for web pages, created by `createReader()`. Its loops share one connection per broker.
 * @example
 * ```ts
 * import { createReader, text } from 'vltava/client/reader'
 *
 * await using reader = createReader({ bootstrap: '127.0.0.1:7101' })
 * for await (const { value } of reader.topic('news', { value: text() }).records({ follow: false })) console.log(value)
 * ```
 */
export class Reader {
  readonly #context: ReaderContext
  #closing: Promise<void> | null = null

  /** Internal; use `createReader()`. */
  constructor(init: ReaderInit) {
    this.#context = createReaderContext(init)
  }

  /**
   * Defines a typed topic, whose codecs give its keys and values their types. It sends no request.
   * @throws VltavaError INVALID_ARGUMENT for an invalid option; INVALID_TOPIC
   */
  topic<Value, Key = string, ValueInput = Value, KeyInput = Key, Tombstones extends boolean = false>(
    name: string,
    options: TopicCodecs<Value, Key, ValueInput, KeyInput, Tombstones>,
  ): ReaderTopic<WithTombstones<Value, Tombstones>, Key, KeyInput> {
    const format = topicFormat(
      checkExistingTopicName(requireTopicName(name, 'topic')),
      resolveOptions(CODEC_OPTIONS, options as OptionsInput<typeof CODEC_OPTIONS>, 'topic'),
    )
    return {
      name,
      // `openTable` reads the topic with these two. `format` has the topic's name and codecs.
      '~parts': [format, this.#context],
      records: (recordsOptions = {}) =>
        new RecordStream(format, recordsOptions, (consumerOptions) => {
          if (this.#closing !== null) throw closedError('reader')
          // In Cloudflare Workers, this throws if the reader belongs to another HTTP request. Elsewhere it does nothing.
          requireOwnRequest(this.#context)
          return new ReaderConsumer(this.#context, resolveReaderConsumerOptions(consumerOptions))
        }),
    }
  }

  /** Ends all loops and closes the connections. Repeated calls wait for the first. */
  close(): Promise<void> {
    // Each ReaderConsumer adds itself to this set, and removes itself when it ends.
    for (const consumer of this.#context.consumers) consumer.stop()
    this.#closing ??= this.#context.connections.close()
    return this.#closing
  }

  /** `await using reader = createReader(...)` closes the reader at the end of the block. */
  [ASYNC_DISPOSE](): Promise<void> {
    return this.close()
  }
}
