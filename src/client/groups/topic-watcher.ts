// Tracks a consumer's topics in the metadata: which match its patterns, which are missing, and which partitions were created after the
// consumer started. A named topic that does not exist is an error; a matched one just leaves the subscription.
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import { messageWithCauses } from '../../base/errors.ts'
import { describePermissions } from '../../formats/protocol/security.ts'
import type { Connection } from '../../io/net/connection.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { MetadataOffset, TopicId } from '../../model/ids.ts'
import { PERMISSION_QUERY_RESOURCES_MAX, TOPICS_PER_GROUP_MAX } from '../../model/limits.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'
import { metadataRequest } from '../cluster/any-broker.ts'
import { ANY_BROKER, type Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import {
  type MetadataChange,
  type TopicView,
  UNKNOWN_TOPIC_WAIT_MS,
  unknownTopicError,
} from '../cluster/cluster-view.ts'
import { retryDelayMs } from '../cluster/retry.ts'
import type { StartPosition } from '../cluster/start-position.ts'
import type { GroupContext } from './group-context.ts'
import type { AssignedPartition } from './owned-partition.ts'

/** The longest time between two listings. A listing carries every partition of the cluster, so it must not be frequent. */
const POLL_INTERVAL_MAX_MS = 30_000

/** The shortest time between two listings, so that a burst of new topics causes few of them. */
const LISTING_PAUSE_MS = 250

/** Timeout per broker before the next one is tried. */
const ATTEMPT_TIMEOUT_MS = 5_000

interface MatchedTopic {
  readonly topicId: TopicId
  readonly partitionsCount: number
}

/** The matching topics that the client may read, by name. */
type TopicMatches = ReadonlyMap<string, MatchedTopic>

interface TopicWatcherListener {
  /** Called when a topic appears, disappears or gains partitions. */
  onChanged(): void
  /** Called when the patterns have been matched for the first time, and whenever `topics` changes afterwards. */
  onSubscriptionChanged(): void
}

export class TopicWatcher {
  readonly #context: GroupContext
  readonly #listener: TopicWatcherListener
  /** null if the consumer has no patterns. */
  readonly #matcher: TopicMatcher | null
  readonly #namedTopics: ReadonlySet<string>
  readonly #excludedTopics = new Set<string>()
  readonly #existingTopics = new Map<string, TopicView>()
  readonly #errorByMissingTopic = new Map<string, VltavaError>()
  /** Each topic as the consumer first saw it; null if it was missing, or began to match later; absent until its first metadata. */
  readonly #initialStateByTopic = new Map<string, MatchedTopic | null>()
  #matches: TopicMatches | null = null
  /** The named topics, followed by the current matches. */
  topics: readonly string[]
  /** null before `start` and after `close`. */
  #stopListening: (() => void) | null = null

  constructor(context: GroupContext, listener: TopicWatcherListener) {
    const { client, options } = context
    this.#context = context
    this.#listener = listener
    this.topics = options.topics
    this.#namedTopics = new Set(options.topics)
    this.#matcher =
      options.topicPatterns.length === 0
        ? null
        : new TopicMatcher(
            client,
            (topic) => this.isMatch(topic),
            (matches) => this.#setMatches(matches),
          )
  }

  get matches(): TopicMatches {
    return this.#matches ?? new Map()
  }

  /** False until the patterns have been matched for the first time. */
  get isSubscriptionKnown(): boolean {
    return this.#matcher === null || this.#matches !== null
  }

  get hasMetadataForAllTopics(): boolean {
    const knownCount = this.#existingTopics.size + this.#errorByMissingTopic.size
    return this.isSubscriptionKnown && knownCount === this.topics.length
  }

  get missingTopicError(): VltavaError | null {
    return this.#errorByMissingTopic.size === 0 ? null : [...this.#errorByMissingTopic.values()][0]!
  }

  /** Why the patterns could not be matched for `problemAfterMs`, so that new topics go unnoticed. */
  get listingError(): VltavaError | null {
    return this.#matcher?.errorLastingFor(this.#context.options.problemAfterMs) ?? null
  }

  isNamed(topic: string): boolean {
    return this.#namedTopics.has(topic)
  }

  /** Whether the patterns select a topic of this name, which need not exist. A named topic does not count as a match. */
  isMatch(topic: string): boolean {
    if (isInternalTopicName(topic) || this.isNamed(topic) || this.#excludedTopics.has(topic)) return false
    // Unlike `test`, `search` keeps no state between calls if the pattern has the flag g or y.
    return this.#context.options.topicPatterns.some((pattern) => topic.search(pattern) >= 0)
  }

  isSubscribed(topic: string): boolean {
    return this.isNamed(topic) || this.#matches?.has(topic) === true
  }

  /** From now on, the patterns do not select this topic. */
  exclude(topic: string): void {
    if (!this.isMatch(topic)) return
    this.#excludedTopics.add(topic)
    if (this.#matches?.has(topic)) this.#setMatches(this.#matches)
  }

  /** The named topics and the matches as of now, even if the consumer has not started. Requires patterns. */
  async listTopics(call: Call): Promise<readonly string[]> {
    const topics = [...this.#namedTopics, ...(await this.#matcher!.listOnce(call)).keys()]
    if (topics.length > TOPICS_PER_GROUP_MAX) throw this.#tooManyTopicsError(topics.length)
    return topics
  }

  partitions(): readonly AssignedPartition[] {
    return [...this.#existingTopics.values()].flatMap(({ name, topicId, partitions }) =>
      partitions.map(({ partition }) => ({ topic: name, topicId, partition })),
    )
  }

  /** Where a partition without a committed offset starts. `from` does not apply if it was created after the consumer started. */
  startPosition({ topic, topicId, partition }: AssignedPartition): StartPosition {
    const { from, topicsFromBeginning } = this.#context.options
    const first = this.#initialStateByTopic.get(topic)
    if (topicsFromBeginning.includes(topic)) return 'beginning'
    if (first === undefined) return this.isNamed(topic) ? from : 'beginning'
    return first?.topicId === topicId && partition < first.partitionsCount ? from : 'beginning'
  }

  /** Refreshes metadata if the coordinator reports a known topic as missing, since brokers do not push topic deletions. */
  onTopicsReportedMissing(topics: readonly string[]): void {
    if (topics.some((topic) => this.#existingTopics.has(topic)))
      this.#context.client.metadata.requestRefresh()
  }

  start(): void {
    const { client, options } = this.#context
    // The metadata cache tracks a topic from `retain` until the matching `release`.
    for (const topic of options.topics) client.metadata.retain(topic)
    this.#stopListening = client.metadata.onUpdate(() => this.#checkForTopicChanges())
    this.#matcher?.start(this.#context.fail)
    this.#checkForTopicChanges()
  }

  close(): void {
    if (this.#stopListening === null) return
    this.#stopListening()
    this.#stopListening = null
    this.#matcher?.close()
    for (const topic of this.topics) this.#context.client.metadata.release(topic)
  }

  #setMatches(listed: TopicMatches): void {
    if (this.#stopListening === null) return
    const { client, options, fail } = this.#context
    const { metadata } = client
    // A topic may have been excluded while the listing was in flight.
    const matches = new Map([...listed].filter(([name]) => !this.#excludedTopics.has(name)))
    const topics = [...options.topics, ...[...matches.keys()].toSorted()]
    if (topics.length > TOPICS_PER_GROUP_MAX) {
      fail(this.#tooManyTopicsError(topics.length))
      return
    }
    const before = this.#matches
    const removed = [...(before?.keys() ?? [])].filter((name) => !matches.has(name))
    const added = [...matches].filter(([name]) => before?.has(name) !== true)
    this.#matches = matches
    this.topics = topics
    for (const name of removed) {
      metadata.release(name)
      this.#existingTopics.delete(name)
      this.#initialStateByTopic.delete(name)
    }
    for (const [name, state] of added) {
      metadata.retain(name)
      this.#initialStateByTopic.set(name, before === null ? state : null)
    }
    const isCacheBehind = [...matches].some(([name, { topicId, partitionsCount }]) => {
      const cached = metadata.view.topic(name)
      return cached !== null && (cached.topicId !== topicId || cached.partitions.length < partitionsCount)
    })
    if (isCacheBehind) metadata.requestRefresh()
    if (before !== null && removed.length + added.length === 0) return
    this.#listener.onSubscriptionChanged()
    this.#checkForTopicChanges(true)
  }

  #tooManyTopicsError(count: number): VltavaError {
    const { topicPatterns } = this.#context.options
    const detail = `With the matches of ${topicPatterns.join(', ')}, the consumer would read ${count} topics; at most ${TOPICS_PER_GROUP_MAX} are allowed. Narrow the pattern, or divide the topics among several groups.`
    return new VltavaError('GROUP_MAX_SIZE_REACHED', detail)
  }

  #checkForTopicChanges(hasSubscriptionChanged = false): void {
    const { client, options, changeNotifier, fail } = this.#context
    // A topic authorization error is fatal even with `waitForTopics`, which only waits for missing topics to be created.
    const denied = options.topics
      .map((name) => client.metadata.view.unknownTopic(name)?.error)
      .find((error) => error?.code === 'TOPIC_AUTHORIZATION_FAILED')
    const failure = denied ?? client.metadata.bootstrapFailure
    if (failure !== null) {
      fail(failure)
      return
    }
    const changed = this.topics.filter((name) => this.#updateTopicState(name))
    if (changed.length === 0 && !hasSubscriptionChanged) return
    this.#listener.onChanged()
    changeNotifier.notify()
  }

  /**
   * Copies what the metadata says about a topic. Returns whether it has appeared, changed its id or partitions, or now counts as missing.
   */
  #updateTopicState(name: string): boolean {
    const { client, clock } = this.#context
    const { metadata } = client
    const topic = metadata.view.topic(name)
    if (topic !== null) {
      const before = this.#existingTopics.get(name)
      const { topicId, partitions } = topic
      if (!this.#initialStateByTopic.has(name))
        this.#initialStateByTopic.set(name, { topicId, partitionsCount: partitions.length })
      this.#existingTopics.set(name, topic)
      this.#errorByMissingTopic.delete(name)
      return before?.topicId !== topicId || before.partitions.length !== partitions.length
    }
    metadata.requestTopic(name)
    const unknown = metadata.view.unknownTopic(name)
    if (unknown === null || this.#errorByMissingTopic.has(name)) return false
    if (!this.isNamed(name)) {
      this.#matcher!.requestListing()
      return false
    }
    if (!this.#initialStateByTopic.has(name)) this.#initialStateByTopic.set(name, null)
    const nowMs = clock.monotonicMs()
    // There is no error yet while the topic may still appear: for `waitMs` after it was first found missing, or after another retriable
    // error.
    const error = unknownTopicError(name, { unknown, nowMs, waitMs: UNKNOWN_TOPIC_WAIT_MS })
    if (error === null) return false
    this.#existingTopics.delete(name)
    this.#errorByMissingTopic.set(name, error)
    return true
  }
}

interface Listing {
  readonly connection: Connection
  readonly metadataOffset: MetadataOffset
  /** The ids of all topics, matching or not. */
  readonly topicIds: ReadonlySet<TopicId | null>
  readonly matches: TopicMatches
  /** The matching topics that the client may describe, but not read. */
  readonly unreadable: ReadonlySet<string>
}

/**
 * Finds the topics that match the patterns, and keeps that list current. Brokers announce a new topic by its id alone, so an unknown id
 * makes the matcher list all topics again. It also polls, for changes that nobody announces, such as a new ACL.
 */
class TopicMatcher {
  readonly #client: ClientContext
  readonly #isMatch: (topic: string) => boolean
  readonly #onMatches: (matches: TopicMatches) => void
  readonly #sleeper: InterruptibleSleep
  #latest: Listing | null = null
  #isListingDue = false
  #isIdle = false
  /** A listing older than this offset may lack an announced topic, because it came from a broker that lags. */
  #announcedOffset: MetadataOffset = -1
  #failure: { readonly error: VltavaError; readonly sinceMs: number; readonly count: number } | null = null
  #stopListening: (() => void) | null = null
  #stopWatchingConnection: (() => void) | null = null

  /** `onMatches` is called after every listing, whether or not it changed anything. */
  constructor(
    client: ClientContext,
    isMatch: (topic: string) => boolean,
    onMatches: (matches: TopicMatches) => void,
  ) {
    this.#client = client
    this.#isMatch = isMatch
    this.#onMatches = onMatches
    this.#sleeper = new InterruptibleSleep(client.environment.clock)
  }

  /** The latest error, if listing has failed for at least this long. */
  errorLastingFor(durationMs: number): VltavaError | null {
    const nowMs = this.#client.environment.clock.monotonicMs()
    return this.#failure !== null && nowMs - this.#failure.sinceMs >= durationMs ? this.#failure.error : null
  }

  start(onFatal: (error: unknown) => void): void {
    this.#stopListening = this.#client.metadata.onNotification((change) => this.#onNotification(change))
    this.#run().catch(onFatal)
  }

  requestListing(): void {
    this.#isListingDue = true
    if (this.#isIdle) this.#sleeper.wake()
  }

  /** Lists the matches for one caller. It works before `start`, and does not call `onMatches`. */
  async listOnce(call: Call): Promise<TopicMatches> {
    return (await call.exchange(ANY_BROKER, ({ connection, timeoutMs }) => this.#list(connection, timeoutMs)))
      .matches
  }

  close(): void {
    this.#sleeper.stop()
    this.#stopListening?.()
    this.#stopWatchingConnection?.()
  }

  #onNotification({ partitions, metadataOffset }: MetadataChange): void {
    if (partitions.every(({ topicId }) => this.#latest?.topicIds.has(topicId))) return
    this.#announcedOffset = Math.max(this.#announcedOffset, metadataOffset)
    this.requestListing()
  }

  /**
   * Lists the topics in a loop. After a short pause it lists again if that is due, and otherwise sleeps until a request or the next poll.
   */
  async #run(): Promise<void> {
    const { anyBroker, settings, environment } = this.#client
    while (!this.#sleeper.isStopped) {
      this.#isListingDue = false
      const outcome = await anyBroker
        .send({
          request: (connection, timeoutMs) => this.#list(connection, timeoutMs),
          attemptTimeoutMs: ATTEMPT_TIMEOUT_MS,
          deadlineMs: environment.clock.monotonicMs() + settings.requestTimeoutMs,
        })
        .catch(toVltavaError)
      if (this.#sleeper.isStopped) return
      if (outcome instanceof VltavaError) {
        const backoffMs = retryDelayMs(this.#recordFailure(outcome), settings, environment.random)
        await this.#sleeper.sleep(Math.max(LISTING_PAUSE_MS, backoffMs))
        continue
      }
      this.#apply(outcome)
      await this.#sleeper.sleep(LISTING_PAUSE_MS)
      if (this.#isListingDue || outcome.metadataOffset < this.#announcedOffset) continue
      this.#isIdle = true
      await this.#sleeper.sleep(Math.min(POLL_INTERVAL_MAX_MS, settings.metadataMaxAgeMs))
      this.#isIdle = false
    }
  }

  async #list(connection: Connection, timeoutMs: number): Promise<Listing> {
    const { metadata, environment } = this.#client
    // `null` requests all topics. `() => false` keeps them out of the cache, which takes only the cluster id, controller and brokers.
    const response = await metadataRequest(metadata.view, null)(connection, timeoutMs)
    metadata.view.applyResponse(response, environment.clock.monotonicMs(), () => false)
    const matches = new Map<string, MatchedTopic>()
    for (const { name, topicId, partitions } of response.topics)
      if (topicId !== null && this.#isMatch(name))
        matches.set(name, { topicId, partitionsCount: partitions.length })
    const unreadable = await findUnreadable(connection, [...matches.keys()], timeoutMs)
    for (const name of unreadable) matches.delete(name)
    const topicIds = new Set(response.topics.map(({ topicId }) => topicId))
    return { connection, metadataOffset: response.metadataOffset, topicIds, matches, unreadable }
  }

  #apply(listing: Listing): void {
    const before = this.#latest
    this.#latest = listing
    this.#failure = null
    // A broker announces topics only on connections that have requested metadata, so replace a lost one at once.
    this.#stopWatchingConnection?.()
    this.#stopWatchingConnection = listing.connection.onClose(() => this.requestListing())
    for (const topic of listing.unreadable) {
      if (before?.unreadable.has(topic)) continue
      const detail = `The topic matches the consumer's pattern, but is left out: this client lacks the permission "read" on it. Add an ACL (vltava acl add), or narrow the pattern.`
      this.#client.environment.log.warn('topic-not-readable', { topic, detail })
    }
    this.#onMatches(listing.matches)
  }

  /** Returns the number of consecutive failures. Rethrows an error that retrying cannot fix. */
  #recordFailure(error: VltavaError): number {
    const { metadata, environment } = this.#client
    if (!error.retriable) throw error
    const sinceMs = this.#failure?.sinceMs ?? environment.clock.monotonicMs()
    this.#failure = { error, sinceMs, count: (this.#failure?.count ?? 0) + 1 }
    environment.log.debug('topic-listing-failed', { code: error.code, detail: messageWithCauses(error) })
    // The cache decides when a cluster that was never reached counts as unreachable.
    if (metadata.view.clusterId === null) metadata.requestRefresh()
    return this.#failure.count
  }
}

/**
 * Returns the topics that the client may not read, which are left out of the matches. The coordinator rejects a member that subscribes to
 * such a topic, so one would stop all others.
 */
async function findUnreadable(
  connection: Connection,
  names: readonly string[],
  timeoutMs: number,
): Promise<ReadonlySet<string>> {
  const unreadable = new Set<string>()
  for (let start = 0; start < names.length; start += PERMISSION_QUERY_RESOURCES_MAX) {
    const topics = names.slice(start, start + PERMISSION_QUERY_RESOURCES_MAX)
    const { body } = await connection.request(describePermissions, { topics, groups: [] }, { timeoutMs })
    for (const [i, topic] of topics.entries()) if (!body.topics[i]?.includes('read')) unreadable.add(topic)
  }
  return unreadable
}
