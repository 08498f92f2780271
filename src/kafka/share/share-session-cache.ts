// The share sessions of Kafka's clients (KIP-932). A member has a native session in the broker (`locks`), which holds the locks of its
// records. A `KafkaShareSession` wraps that session, and adds what Kafka's protocol needs: an epoch that counts the requests, and the list
// of partitions, which requests change incrementally.

import type { BrokerNode } from '../../broker/broker-node.ts'
import type { MemberSession, ShareMember } from '../../broker/queues/member-session.ts'
import { VltavaError } from '../../model/errors.ts'
import { type PartitionKey, partitionKey, type TopicPartition } from '../../model/ids.ts'
import { FETCH_SESSION_PARTITIONS_MAX } from '../../model/limits.ts'
import { MEMORY_BYTES_PER_ITEM } from '../../model/memory-budgets.ts'
import { FINAL_EPOCH, nextSessionEpoch } from '../data/fetch-session.ts'
import type { KafkaClientConnection } from '../serving/call.ts'

export class KafkaShareSession {
  readonly locks: MemberSession
  readonly #broker: BrokerNode
  readonly #partitions = new Map<PartitionKey, TopicPartition>()
  readonly #stopWatchingConnection: () => void
  #nextEpoch = 1
  #reservedBytes = 0

  constructor(broker: BrokerNode, locks: MemberSession, connection: KafkaClientConnection) {
    this.locks = locks
    this.#broker = broker
    this.#stopWatchingConnection = connection.onClose(() => this.#freeMemory())
  }

  get isEmpty(): boolean {
    return this.#partitions.size === 0
  }

  get partitions(): Iterable<TopicPartition> {
    return this.#partitions.values()
  }

  /** Checks and advances the epoch for a ShareFetch or ShareAcknowledge. As in Kafka, the final request may come at any epoch. */
  advance(epoch: number): void {
    if (epoch === FINAL_EPOCH) return
    if (epoch !== this.#nextEpoch)
      throw new VltavaError(
        'INVALID_SHARE_SESSION_EPOCH',
        `The share session expects epoch ${this.#nextEpoch}, got ${epoch}. Open a new one with epoch 0.`,
      )
    this.#nextEpoch = nextSessionEpoch(epoch)
  }

  /**
   * A partition in both lists is forgotten: that is how a client acknowledges without fetching any more.
   * @throws VltavaError SHARE_SESSION_LIMIT_REACHED, after closing the session
   */
  update(added: Iterable<TopicPartition>, forgotten: Iterable<TopicPartition>): void {
    for (const { topicId, partition } of added)
      this.#partitions.set(partitionKey(topicId, partition), { topicId, partition })
    for (const { topicId, partition } of forgotten) this.#partitions.delete(partitionKey(topicId, partition))
    const { size } = this.#partitions
    const bytes = MEMORY_BYTES_PER_ITEM.session + size * MEMORY_BYTES_PER_ITEM.sessionPartition
    const isTooLarge = size > FETCH_SESSION_PARTITIONS_MAX
    if (!isTooLarge && this.#broker.fetch.sessions.tryReserve(bytes - this.#reservedBytes)) {
      this.#reservedBytes = bytes
      return
    }
    this.close()
    throw new VltavaError(
      'SHARE_SESSION_LIMIT_REACHED',
      isTooLarge
        ? `A share session may have ${FETCH_SESSION_PARTITIONS_MAX} partitions, got ${size}. Subscribe to fewer topics.`
        : 'The memory of this broker for fetch sessions is full. Use fewer consumers, or give the broker more memory.',
    )
  }

  /** Releases the member's records. Their delivery stays counted, as in Kafka. */
  close(): void {
    this.locks.close('release')
    this.dispose()
  }

  /** Frees this session but keeps the member's locks, for a session that replaces this one. */
  dispose(): void {
    this.#stopWatchingConnection()
    this.#freeMemory()
  }

  #freeMemory(): void {
    this.#broker.fetch.sessions.tryReserve(-this.#reservedBytes)
    this.#reservedBytes = 0
    this.#partitions.clear()
  }
}

export class ShareSessionCache {
  readonly #broker: BrokerNode
  /** Keyed weakly by the native session, because the broker decides how many sessions there are, and when one ends. */
  readonly #sessions = new WeakMap<MemberSession, KafkaShareSession>()

  constructor(broker: BrokerNode) {
    this.#broker = broker
  }

  /** Starts a session without partitions. It takes over the locks of the member's previous one. */
  open(member: ShareMember, connection: KafkaClientConnection): KafkaShareSession {
    // A throttled request can start after its connection has closed, and nothing would end the session then.
    if (!connection.isOpen) throw new VltavaError('SHARE_SESSION_NOT_FOUND', 'The connection is closed.')
    const previous = this.#find(member)
    const locks = this.#broker.shares.open(member, connection)
    previous?.dispose()
    const session = new KafkaShareSession(this.#broker, locks, connection)
    this.#sessions.set(locks, session)
    return session
  }

  /** Finds the member's session, which may belong to another connection, and advances its epoch. */
  resume(member: ShareMember, epoch: number): KafkaShareSession {
    const session = this.#find(member)
    if (session === undefined)
      throw new VltavaError(
        'SHARE_SESSION_NOT_FOUND',
        'This broker has no share session of the member. Open one with a ShareFetch of epoch 0.',
      )
    session.advance(epoch)
    return session
  }

  #find(member: ShareMember): KafkaShareSession | undefined {
    const locks = this.#broker.shares.find(member)
    return locks && this.#sessions.get(locks)
  }
}
