// Finds the topics that match a consumer's patterns, and keeps that list current. Brokers announce a new topic by its id alone,
// so an unknown id makes the matcher list all topics again. It also polls, for changes that nobody announces, such as a new ACL.
import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import { describePermissions } from '../../formats/protocol/security/permissions.ts'
import type { Connection } from '../../io/net/connection.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { MetadataOffset, TopicId } from '../../model/ids.ts'
import { PERMISSION_QUERY_RESOURCES_MAX } from '../../model/limits.ts'
import { metadataRequest } from '../cluster/any-broker.ts'
import { ANY_BROKER, type Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { MetadataChange } from '../cluster/cluster-view.ts'
import { retryDelayMs } from '../cluster/retry.ts'

/** The longest time between two listings. A listing carries every partition of the cluster, so it must not be frequent. */
const POLL_INTERVAL_MAX_MS = 30_000

/** The shortest time between two listings, so that a burst of new topics causes few of them. */
const LISTING_PAUSE_MS = 250

/** Timeout per broker before the next one is tried. */
const ATTEMPT_TIMEOUT_MS = 5_000

export interface MatchedTopic {
  readonly topicId: TopicId
  readonly partitionsCount: number
}

/** The matching topics that the client may read, by name. */
export type TopicMatches = ReadonlyMap<string, MatchedTopic>

interface Listing {
  readonly connection: Connection
  readonly metadataOffset: MetadataOffset
  /** The ids of all topics, matching or not. */
  readonly topicIds: ReadonlySet<TopicId | null>
  readonly matches: TopicMatches
  /** The matching topics that the client may describe, but not read. */
  readonly unreadable: ReadonlySet<string>
}

export interface TopicMatcherOptions {
  readonly isMatch: (topic: string) => boolean
  /** Called after every listing, whether or not it changed anything. */
  readonly onMatches: (matches: TopicMatches) => void
  readonly onFatal: (error: unknown) => void
}

export class TopicMatcher {
  readonly #client: ClientContext
  readonly #options: TopicMatcherOptions
  readonly #sleeper: InterruptibleSleep
  #latest: Listing | null = null
  #isListingDue = false
  #isIdle = false
  /** A listing older than this offset may lack an announced topic, because it came from a broker that lags. */
  #announcedOffset: MetadataOffset = -1
  #failure: { readonly error: VltavaError; readonly sinceMs: number; readonly count: number } | null = null
  #stopListening: (() => void) | null = null
  #stopWatchingConnection: (() => void) | null = null

  constructor(client: ClientContext, options: TopicMatcherOptions) {
    this.#client = client
    this.#options = options
    this.#sleeper = new InterruptibleSleep(client.environment.clock)
  }

  /** The latest error, if listing has failed for at least this long. */
  errorLastingFor(durationMs: number): VltavaError | null {
    const nowMs = this.#client.environment.clock.monotonicMs()
    return this.#failure !== null && nowMs - this.#failure.sinceMs >= durationMs ? this.#failure.error : null
  }

  start(): void {
    this.#stopListening = this.#client.metadata.onNotification((change) => this.#onNotification(change))
    this.#run().catch(this.#options.onFatal)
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
    const response = await metadataRequest(metadata.view, null)(connection, timeoutMs)
    metadata.view.applyResponse(response, environment.clock.monotonicMs(), () => false)
    const matches = new Map<string, MatchedTopic>()
    for (const { name, topicId, partitions } of response.topics)
      if (topicId !== null && this.#options.isMatch(name))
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
    this.#options.onMatches(listing.matches)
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
