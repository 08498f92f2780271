// Notifies clients of changed leaders, changed topic configs and deleted topics, so that they need not wait for an error or their next
// refresh. A client is subscribed once it has requested metadata.
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import { imageDeltaForBroker } from '../../core/metadata/image-delta.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import { metadataChanged } from '../../formats/protocol/cluster-metadata.ts'
import type { Connection } from '../../io/net/connection.ts'
import type { TopicId } from '../../model/ids.ts'
import { TOPICS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { Authorizer } from '../../security/acl/authorizer.ts'

type Notification = RequestOf<typeof metadataChanged>

/** The most partitions in one notification. After a larger change, clients refresh their metadata anyway. */
const NOTIFICATION_PARTITIONS_MAX = 1_000

export class MetadataNotifier {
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
    const { newOrChangedPartitions, reconfiguredTopics, deletedTopics } = imageDeltaForBroker(
      nodeId,
      images.before,
      images.after,
    )
    // Only the earlier image has the names of the deleted topics, which tell who may see them.
    this.requestRefresh(
      deletedTopics.map(({ topicId }) => topicId),
      { ...images.before, metadataOffset: images.after.metadataOffset },
    )
    const partitions = newOrChangedPartitions
      .filter(
        ({ before, after }) => before?.leader !== after.leader || before.leaderEpoch !== after.leaderEpoch,
      )
      .slice(0, NOTIFICATION_PARTITIONS_MAX)
      .map(({ topic, after }) => ({
        topicId: topic.topicId,
        partition: after.partition,
        leader: after.leader,
        leaderEpoch: after.leaderEpoch,
      }))
    const topics = reconfiguredTopics.slice(0, TOPICS_PER_REQUEST_MAX).map(({ topicId }) => topicId)
    if (partitions.length === 0 && topics.length === 0) return
    this.#send(
      { metadataOffset: images.after.metadataOffset, partitions, configuredTopics: topics },
      images.after,
    )
  }

  /**
   * Makes the clients that use these topics request metadata. The notification says that their configs have changed, because
   * clients refresh only for that reason.
   */
  requestRefresh(topicIds: readonly TopicId[], image: ClusterImage): void {
    for (let start = 0; start < topicIds.length; start += TOPICS_PER_REQUEST_MAX) {
      const configuredTopics = topicIds.slice(start, start + TOPICS_PER_REQUEST_MAX)
      this.#send({ metadataOffset: image.metadataOffset, partitions: [], configuredTopics }, image)
    }
  }

  #send(unfiltered: Notification, image: ClusterImage): void {
    for (const connection of this.#connections) {
      const message = this.#authorizer.needsAuthorization(connection.login)
        ? this.#visibleTo(connection, unfiltered, image)
        : unfiltered
      if (message.partitions.length > 0 || message.configuredTopics.length > 0)
        connection.notify(metadataChanged, message)
    }
  }

  /** Omits the topics that the client is not authorized to see (SEC-37). */
  #visibleTo(connection: Connection, message: Notification, { topics }: ClusterImage): Notification {
    const permissions = this.#authorizer.permissionsFor(connection, 'native', metadataChanged.name)
    const visibility = new Map<TopicId, boolean>()
    const isVisible = (topicId: TopicId): boolean => {
      if (!visibility.has(topicId))
        visibility.set(topicId, permissions.maySeeLeaders(topics.get(topicId)!.name))
      return visibility.get(topicId)!
    }
    const partitions = message.partitions.filter(({ topicId }) => isVisible(topicId))
    return { ...message, partitions, configuredTopics: message.configuredTopics.filter(isVisible) }
  }
}
