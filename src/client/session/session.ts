// Read-your-writes sessions. A session is only a set of log positions in the client; brokers keep no state for it.

import { VltavaError } from '../../model/errors.ts'
import type { AbortOptions } from '../common/abort.ts'
import type { AnyFields } from '../common/argument-inference.ts'
import { booleanOption, customOption, type OptionsInput, resolveOptions } from '../common/options.ts'
import type { ProducerRecord, Receipt } from '../common/records.ts'
import { parseToken } from '../common/token.ts'
import { hasDelayOptions } from '../common/write-options.ts'
import type { Consumer } from '../consumer/consumer.ts'
import type { ConsumerOptions } from '../consumer/consumer-options.ts'
import type { ConsumerArgument, ConsumerFor } from '../groups/consumer-kinds.ts'
import type { GroupConsumer } from '../groups/group-consumer.ts'
import type { GroupConsumerOptions } from '../groups/group-options.ts'
import { Producer } from '../producer/producer.ts'
import { BatchReceipt } from '../producer/producer-batch.ts'
import { TokenPositions } from '../reads/token-positions.ts'
import type { TransactionCallback, TransactionOptions } from '../transactions/transaction.ts'
import type { TransactionPool } from '../transactions/transaction-pool.ts'
import type { ReadResult } from './one-shot-reader.ts'
import type { ReadOptions } from './read-options.ts'

const SESSION_OPTIONS = {
  /** The producer that `send` uses. Default: one with default options, shared by all sessions of the client. */
  producer: customOption<Producer | null>({
    fallback: null,
    allowed: 'a producer from client.producer()',
    check: (value) => value === null || value instanceof Producer,
  }),
} as const

const TOKEN_OPTIONS = {
  /** If the token is too large, omits the least recently used partitions, whose reads then lose the guarantee. Default false. */
  dropOldest: booleanOption(false),
} as const

/** The options of `client.session()`. */
export type SessionOptions = OptionsInput<typeof SESSION_OPTIONS>

interface SessionClientMethods {
  readonly transactions: TransactionPool
  producer(): Producer
  read(options: ReadOptions, tokenPositions: TokenPositions): Promise<ReadResult>
  consumer(
    options: ConsumerOptions | GroupConsumerOptions,
    tokenPositions: TokenPositions,
  ): Consumer | GroupConsumer
}

/**
 * Tracks one user's writes and reads. On any replica, its reads see its own acknowledged writes and never go backwards. Create
 * one with `client.session()`. It is cheap and needs no closing, so use one per web request.
 *
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const session = client.session()
 * await session.send({ topic: 'comments', key: 'post-7', value: 'Well said.' })
 * const cookie = session.token()
 *
 * // A later request, in any process, sees the comment on whichever replica it reads.
 * const { records } = await client.session(cookie).read({ topic: 'comments', key: 'post-7', readFrom: 'nearest' })
 * console.log(records.length)
 * ```
 */
export class Session {
  readonly #clientMethods: SessionClientMethods
  readonly #producer: Producer | null
  readonly #tokenPositions = new TokenPositions()

  /** Internal; use `client.session()`. */
  constructor(clientMethods: SessionClientMethods, options: SessionOptions) {
    this.#clientMethods = clientMethods
    this.#producer = resolveOptions(SESSION_OPTIONS, options, 'session').producer
    if (this.#producer?.acks === 0)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'session: a producer with acks 0 gets no tokens; use acks 1 or "all".',
      )
  }

  /** Like `producer.send`. Reads that start after it resolves see the record. */
  send(record: ProducerRecord): Promise<Receipt>
  /** Like `producer.send` with a signal. An aborted record may still be stored, but the session's reads do not wait for it. */
  send(record: ProducerRecord, options: AbortOptions | undefined): Promise<Receipt>
  async send(record: ProducerRecord, options?: AbortOptions): Promise<Receipt> {
    if (hasDelayOptions(options))
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'session.send: a session cannot wait for a delayed record. Send it with a producer or a typed topic.',
      )
    const receipt = await (this.#producer ?? this.#clientMethods.producer()).send(record, options)
    this.#tokenPositions.add(BatchReceipt.tokenPositionOf(receipt))
    return receipt
  }

  /** Like `client.transaction`. Reads that start after it has committed see its records. It does not use the session's producer. */
  async transaction<T>(callback: TransactionCallback<T>, options: TransactionOptions = {}): Promise<T> {
    // Kept apart until the commit, because a read that waited for these positions would wait for the transaction itself.
    const written = new TokenPositions()
    const result = await this.#clientMethods.transactions.run(callback, options, {
      onReceipt: (receipt) => written.add(BatchReceipt.tokenPositionOf(receipt)),
    })
    for (const position of written.all()) this.#tokenPositions.add(position)
    return result
  }

  /**
   * Like `client.read`, but waits for everything that the session has written or read.
   * @throws VltavaError as `client.read` does. A lost record or a deleted topic is reported once; the next read continues.
   */
  read(options: ReadOptions): Promise<ReadResult> {
    return this.#clientMethods.read(options, this.#tokenPositions)
  }

  /** Like `client.consumer`, but waits for everything that the session has written or read. Delivered records count as read. */
  consumer<Fields = AnyFields>(options: ConsumerArgument<Fields>): ConsumerFor<Fields>
  consumer(options: ConsumerOptions | GroupConsumerOptions): Consumer | GroupConsumer {
    return this.#clientMethods.consumer(options, this.#tokenPositions)
  }

  /**
   * Merges in the token of a receipt, a read or another session.
   * @throws VltavaError INVALID_TOKEN, INVALID_ARGUMENT; the session is then unchanged.
   */
  observe(token: string): void {
    for (const position of parseToken(token)) this.#tokenPositions.add(position)
  }

  /**
   * Serializes the session for a cookie or a header. `client.session(token)` resumes it in any process.
   * @throws VltavaError TOKEN_TOO_LARGE, naming the oldest partitions, above 3,800 characters (about 300 partitions).
   */
  token(options: OptionsInput<typeof TOKEN_OPTIONS> = {}): string {
    return this.#tokenPositions.token(resolveOptions(TOKEN_OPTIONS, options, 'session.token').dropOldest)
  }
}
