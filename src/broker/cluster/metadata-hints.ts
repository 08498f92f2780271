import type { Authorizer } from '../../guard/rules/authorizer.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { deltaFor } from '../../metadata/image-delta.ts'
import type { TopicId } from '../../model/ids.ts'
import { TOPICS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { Connection } from '../../net/connection.ts'
import type { RequestOf } from '../../protocol/api.ts'
import { metadataChanged } from '../../protocol/cluster-metadata.ts'

type Hint = RequestOf<typeof metadataChanged>

/** After a larger change, clients refresh their metadata anyway. */
const PARTITIONS_PER_HINT_MAX = 1_000

/** Notifies clients of changed leaders and topic configs. A client is subscribed once it has requested metadata. */
export class MetadataHints {
  readonly #connections = new Set<Connection>()
  readonly #authorizer: Authorizer

  constructor(authorizer: Authorizer) {
    this.#authorizer = authorizer
  }

  subscribe(connection: Connection): void {
    if (this.#connections.has(connection) || !connection.isOpen) return
    this.#connections.add(connection)
    connection.onClose(() => this.#connections.delete(connection))
  }

  publish(nodeId: number, images: { readonly before: ClusterImage; readonly after: ClusterImage }): void {
    if (this.#connections.size === 0) return
    const { changed, configuredTopics } = deltaFor(nodeId, images.before, images.after)
    const partitions = changed
      .filter(
        ({ before, after }) => before?.leader !== after.leader || before.leaderEpoch !== after.leaderEpoch,
      )
      .slice(0, PARTITIONS_PER_HINT_MAX)
      .map(({ topic, after }) => ({
        topicId: topic.topicId,
        partition: after.partition,
        leader: after.leader,
        leaderEpoch: after.leaderEpoch,
      }))
    const topics = configuredTopics.slice(0, TOPICS_PER_REQUEST_MAX).map(({ topicId }) => topicId)
    if (partitions.length === 0 && topics.length === 0) return
    const whole = { metadataOffset: images.after.metadataOffset, partitions, configuredTopics: topics }
    for (const connection of this.#connections) {
      const hint = this.#authorizer.binds(connection.login)
        ? this.#shownTo(connection, whole, images.after)
        : whole
      if (hint.partitions.length > 0 || hint.configuredTopics.length > 0)
        connection.notify(metadataChanged, hint)
    }
  }

  /** Omits the topics that the client is not authorized to see (SEC-37). */
  #shownTo(connection: Connection, hint: Hint, { topics }: ClusterImage): Hint {
    const rights = this.#authorizer.rightsOf(connection, 'native', metadataChanged.name)
    const known = new Map<TopicId, boolean>()
    const isShown = (topicId: TopicId): boolean => {
      if (!known.has(topicId)) known.set(topicId, rights.mayKnowLeaders(topics.get(topicId)!.name))
      return known.get(topicId)!
    }
    const partitions = hint.partitions.filter(({ topicId }) => isShown(topicId))
    return { ...hint, partitions, configuredTopics: hint.configuredTopics.filter(isShown) }
  }
}
