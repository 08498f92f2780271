// The platform-independent client. node.ts and browser.ts supply the platform.

import { ASYNC_DISPOSE } from '../base/async/dispose.ts'
import { checkExistingTopicName } from '../model/topic-name.ts'
import { Admin } from './admin/admin.ts'
import type { ClientInit } from './cluster/bootstrap.ts'
import { type ClientContext, closeClientContext, createClientContext } from './cluster/client-context.ts'
import type { AnyFields } from './common/argument-inference.ts'
import { requireOwnRequest } from './common/environment.ts'
import { closedError, requireTopicName, resolveOptions } from './common/options.ts'
import { Consumer } from './consumer/consumer.ts'
import { type ConsumerOptions, resolveConsumerOptions } from './consumer/consumer-options.ts'
import { countPendingLetters, DeadLetters } from './dead-letters/dead-letters.ts'
import type { DeadLetterHost } from './dead-letters/letter-scan.ts'
import { GroupWaits } from './group-wait/group-waits.ts'
import type { ConsumerArgument, ConsumerFor } from './groups/consumer-kinds.ts'
import { GroupConsumer } from './groups/group-consumer.ts'
import {
  type GroupConsumerOptions,
  type ResolvedGroupOptions,
  resolveGroupOptions,
} from './groups/group-options.ts'
import { KeyClient } from './keys/key-client.ts'
import { CLOSE_OPTIONS, Producer } from './producer/producer.ts'
import { type ProducerOptions, resolveProducerOptions } from './producer/producer-options.ts'
import { LastAttemptGate } from './queues/last-attempt-gate.ts'
import type { QueueConsumer } from './queues/queue-consumer.ts'
import type { TokenPositions } from './reads/token-positions.ts'
import { OneShotReader, type ReadResult } from './session/one-shot-reader.ts'
import type { ReadOptions } from './session/read-options.ts'
import { Session, type SessionOptions } from './session/session.ts'
import type { TransactionCallback, TransactionOptions } from './transactions/transaction.ts'
import { TransactionPool } from './transactions/transaction-pool.ts'
import type { WithTombstones } from './typed/codecs/topic-codecs.ts'
import { JobCallLanes, type TopicClient } from './typed/common/topic-client.ts'
import { Tracing, type TracingOptions } from './typed/common/tracing.ts'
import type { TopicsHandler } from './typed/queue-worker-types.ts'
import { Topic, type TopicKey, type TopicOptions, type TopicValue } from './typed/topic.ts'
import { type QueueWorker, startQueueWorker } from './typed/workers/queue-worker.ts'
import type { QueueWorkerOptions } from './typed/workers/queue-worker-options.ts'

/**
 * A client for one cluster, created by `createClient()`. It connects on first use, and its producers, consumers and admin calls
 * share one connection per broker.
 * @example
 * ```ts
 * import { createClient, text } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const greetings = client.topic('greetings', { value: text() })
 * await greetings.create({ ifNotExists: true })
 * await greetings.send('ahoj')
 * ```
 */
export class Client {
  /** Manages topics, groups, access and the cluster. */
  readonly admin: Admin
  /** Lists and replays dead letters. */
  readonly deadLetters: DeadLetters
  readonly #context: ClientContext
  readonly #producers = new Set<Producer>()
  readonly #consumers = new Set<Consumer>()
  readonly #groupConsumers = new Set<GroupConsumer | QueueConsumer>()
  readonly #oneShotReader: OneShotReader
  readonly #transactions: TransactionPool
  readonly #topicClient: TopicClient
  readonly #onClosed: ((client: Client) => void) | undefined
  /** The producer of sessions and typed topics. */
  #sharedProducer: Producer | null = null
  /** Stays true until group consumers and transactions have ended, because their callbacks may still use the client. */
  #isOpen = true
  /** Set as soon as `close` is called. From then on, no group consumer or queue worker may start, even while `#isOpen` is still true. */
  #closing: Promise<void> | null = null

  /** Internal; use `createClient()`. */
  constructor(
    init: ClientInit,
    tracing: TracingOptions = { setting: false },
    onClosed?: (client: Client) => void,
  ) {
    this.#onClosed = onClosed
    this.#context = createClientContext(init)
    this.#oneShotReader = new OneShotReader(this.#context)
    this.#transactions = new TransactionPool(this.#context)
    this.admin = new Admin(this.#context, (query) => countPendingLetters(deadLetterHost, query))
    const deadLetterHost: DeadLetterHost = {
      context: this.#context,
      admin: this.admin,
      read: (options) => this.read(options),
    }
    this.deadLetters = new DeadLetters(deadLetterHost)
    // This is what the typed topics and their workers share. `jobCalls` limits the calls on single jobs that are in flight, and `jobWaits`
    // counts the waits for jobs. `lastAttemptGate` runs a job alone if it may have crashed its previous worker and has one attempt left.
    this.#topicClient = {
      context: this.#context,
      admin: this.admin,
      jobCalls: new JobCallLanes(),
      jobWaits: { count: 0, followingCount: 0 },
      tracing: new Tracing(tracing, init.environment.log, init.settings.clientId),
      sharedProducer: () => (this.#sharedProducer ??= this.producer()),
      createConsumer: (options) => this.consumer(options),
      createGroupConsumer: (options, onClosed) => this.#createGroupConsumer(options, null, onClosed),
      addQueueConsumer: (create) => this.#addQueueConsumer(create),
      keys: new KeyClient(this.#context),
      read: deadLetterHost.read,
      lastAttemptGate: new LastAttemptGate(),
      groupWaits: new GroupWaits(this.#context, this.admin),
    }
  }

  /**
   * Defines a typed topic, whose codecs give its keys and values their types. It sends no request; `create()` creates the topic.
   * @throws VltavaError INVALID_ARGUMENT for an invalid option; INVALID_TOPIC
   */
  topic<
    Value,
    Key = string,
    ValueInput = Value,
    KeyInput = Key,
    Tombstones extends boolean = false,
    Name extends string = string,
  >(
    name: Name,
    options: TopicOptions<Value, Key, ValueInput, KeyInput, Tombstones>,
  ): Topic<WithTombstones<Value, Tombstones>, Key, WithTombstones<ValueInput, Tombstones>, KeyInput, Name> {
    return new Topic(this.#topicClient, checkExistingTopicName(requireTopicName(name, 'topic')), options)
  }

  /**
   * Starts one queue worker for up to 8 topics, the most urgent first. A free slot goes to the first topic that has records, and every
   * tenth to the others in turn. Each topic has its own codecs, dead-letter topic and retry topic, as with `topic.work()`.
   * If the topics have literal names and are listed in the call, `topic === 'newsletters'` narrows the record's `value` and `key`.
   * @throws VltavaError INVALID_ARGUMENT, INVALID_GROUP_ID, INVALID_TOPIC, CLOSED. Later errors reject `worker.done`.
   * @example
   * ```ts
   * import { createClient, text } from 'vltava/client'
   *
   * const client = createClient({ bootstrap: '127.0.0.1:7101' })
   * const resets = client.topic('password-resets', { value: text() })
   * const newsletters = client.topic('newsletters', { value: text() })
   * for (const topic of [resets, newsletters]) await topic.create({ queue: true, ifNotExists: true })
   * await client.work([resets, newsletters], 'senders', ({ topic, value }) => console.log(topic, value)).done
   * ```
   */
  work<
    T extends Topic<unknown, unknown, never, never>,
    Result = never,
    const Topics extends readonly unknown[] = readonly T[],
  >(
    topics: Topics & readonly T[],
    group: string,
    handler: NoInfer<TopicsHandler<Topics, Result>>,
    options: QueueWorkerOptions<TopicValue<T>, TopicKey<T>, Result> = {},
  ): QueueWorker {
    const client = this.#topicClient
    return startQueueWorker(client, Topic.formatsOf(client, topics), group, handler, options)
  }

  /**
   * Creates a producer. One is enough for most programs, since it can send to any number of topics.
   * @throws VltavaError INVALID_ARGUMENT for an invalid option; UNSUPPORTED_COMPRESSION_TYPE, CLOSED
   */
  producer(options: ProducerOptions = {}): Producer {
    this.#checkOpen()
    const producer = new Producer({ ...this.#context, options: resolveProducerOptions(options) }, (closed) =>
      this.#producers.delete(closed),
    )
    this.#producers.add(producer)
    return producer
  }

  /**
   * Runs the callback in a transaction, which commits when the callback returns and aborts when it throws or a send fails. The
   * callback runs once: the transaction is not retried.
   * @returns what the callback returns, once the transaction has committed
   * @throws VltavaError TRANSACTION_OUTCOME_UNKNOWN if the commit was not confirmed. After any other error, nothing was committed:
   * what the callback threw; TRANSACTION_ABORTED or CONCURRENT_TRANSACTIONS, after which another try may succeed; PRODUCER_FENCED,
   * INVALID_TRANSACTION_TIMEOUT, TRANSACTIONAL_ID_AUTHORIZATION_FAILED, ABORTED, CLOSED, or a send's error.
   */
  transaction<T>(callback: TransactionCallback<T>, options: TransactionOptions = {}): Promise<T> {
    return this.#transactions.run(callback, options)
  }

  /**
   * Creates a consumer. With `group` and `topics`, it shares the partitions of those topics with the group's other members and commits
   * offsets. With `topic`, it is a standalone consumer of that topic.
   * @throws VltavaError INVALID_ARGUMENT for an invalid option; INVALID_TOPIC, INVALID_GROUP_ID, CLOSED
   */
  consumer<Fields = AnyFields>(options: ConsumerArgument<Fields>): ConsumerFor<Fields>
  consumer(options: ConsumerOptions | GroupConsumerOptions): Consumer | GroupConsumer {
    return this.#createConsumer(options, null)
  }

  /**
   * Reads committed records of one partition in a single request, from any replica. It waits until the replica has caught up with
   * `after`, but never for new records.
   * @throws VltavaError REPLICA_BEHIND, with the replica's progress; TOKEN_TRUNCATED, INVALID_TOKEN, OFFSET_OUT_OF_RANGE,
   * LOG_TRUNCATED, UNKNOWN_TOPIC_OR_PARTITION, INVALID_ARGUMENT, CLOSED, or the last error after `timeoutMs`
   */
  read(options: ReadOptions): Promise<ReadResult> {
    return this.#oneShotReader.read(options, null)
  }

  /**
   * Creates a session for one user, which guarantees read-your-writes and monotonic reads.
   * @param token from `session.token()`, to continue that session. A missing or empty token starts a new one.
   * @throws VltavaError INVALID_TOKEN, INVALID_ARGUMENT, CLOSED
   */
  session(token?: string | null, options: SessionOptions = {}): Session {
    this.#checkOpen()
    const session = new Session(
      {
        transactions: this.#transactions,
        producer: this.#topicClient.sharedProducer,
        read: (input, tokenPositions) => this.#oneShotReader.read(input, tokenPositions),
        consumer: (input, tokenPositions) => this.#createConsumer(input, tokenPositions),
      },
      options,
    )
    if (token !== undefined && token !== null && token !== '') session.observe(token)
    return session
  }

  /** @param session the log positions of a session's consistency token; null for a consumer outside a session */
  #createConsumer(
    options: ConsumerOptions | GroupConsumerOptions,
    session: TokenPositions | null,
  ): Consumer | GroupConsumer {
    this.#checkOpen()
    if (isForGroupConsumer(options)) return this.#createGroupConsumer(resolveGroupOptions(options), session)
    const consumer = new Consumer(this.#context, resolveConsumerOptions(options), session, (closed) =>
      this.#consumers.delete(closed),
    )
    if (!consumer.isClosed) this.#consumers.add(consumer)
    return consumer
  }

  /**
   * Closes the consumers, waits for running transactions, flushes the producers and appends, then closes the connections. Repeated
   * calls wait for the first.
   * @param options `timeoutMs`: how long transactions, producers and appends may take together. 0 to 86,400,000 ms, default 30,000.
   * @throws VltavaError INVALID_ARGUMENT for an invalid option, before anything is closed
   */
  async close(options: { readonly timeoutMs?: number | undefined } = {}): Promise<void> {
    const { timeoutMs } = resolveOptions(CLOSE_OPTIONS, options, 'client.close')
    requireOwnRequest(this.#context)
    this.#closing ??= this.#close(timeoutMs)
    await this.#closing
  }

  /** Internal. The console sends its lookups by key over the client's connections. */
  static contextOf(client: Client): ClientContext {
    return client.#context
  }

  /** Internal. Closes the workers of all clients before any client, because a handler may send through another client. */
  static async closeAll(clients: readonly Client[]): Promise<void> {
    const workers = clients.flatMap((client) => [...client.#groupConsumers])
    await Promise.allSettled(workers.map((worker) => worker.close()))
    await Promise.all(clients.map((client) => client.close()))
  }

  /** Closes the client at the end of an `await using` block. */
  [ASYNC_DISPOSE](): Promise<void> {
    return this.close()
  }

  #createGroupConsumer(
    options: ResolvedGroupOptions,
    session: TokenPositions | null,
    onClosed?: () => void,
  ): GroupConsumer {
    if (this.#closing !== null) throw closedError('client')
    requireOwnRequest(this.#context)
    const consumer = new GroupConsumer(this.#context, options, session, (closed) => {
      this.#groupConsumers.delete(closed)
      onClosed?.()
    })
    if (!consumer.isClosed) this.#groupConsumers.add(consumer)
    return consumer
  }

  #addQueueConsumer(create: () => QueueConsumer): QueueConsumer {
    if (this.#closing !== null) throw closedError('client')
    requireOwnRequest(this.#context)
    const consumer = create()
    this.#groupConsumers.add(consumer)
    const forget = (): boolean => this.#groupConsumers.delete(consumer)
    consumer.closed.then(forget, forget)
    return consumer
  }

  /**
   * Group consumers and queue workers close first, outside `timeoutMs`. Transactions then end, and the flushes get the time that is left.
   */
  async #close(timeoutMs: number): Promise<void> {
    if (this.#groupConsumers.size > 0) await Promise.all([...this.#groupConsumers].map((one) => one.close()))
    const { clock } = this.#context.environment
    const deadlineMs = clock.monotonicMs() + timeoutMs
    const closingTransactions = this.#transactions.close(timeoutMs)
    if (this.#transactions.isBusy) await closingTransactions
    const flushMs = Math.max(0, Math.round(deadlineMs - clock.monotonicMs()))
    this.#isOpen = false
    this.#oneShotReader.close()
    this.#topicClient.groupWaits.close()
    const closing = [...this.#consumers].map((consumer) => consumer.close())
    for (const producer of this.#producers) closing.push(producer.close({ timeoutMs: flushMs }))
    closing.push(this.#topicClient.keys.close(flushMs))
    await Promise.all(closing)
    await closeClientContext(this.#context)
    this.#onClosed?.(this)
  }

  #checkOpen(): void {
    if (!this.#isOpen) throw closedError('client')
    // In Cloudflare Workers, this throws if the client belongs to another HTTP request. On other platforms it does nothing.
    requireOwnRequest(this.#context)
  }
}

function isForGroupConsumer(input: unknown): input is GroupConsumerOptions {
  return typeof input === 'object' && input !== null && ('topics' in input || 'group' in input)
}
