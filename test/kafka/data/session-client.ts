import { fetchApi } from '../../../src/formats/kafka-wire/apis/fetch.ts'
import type { KafkaSocket, Received, Sent } from '../kafka-socket.ts'

export type Fetch = Sent<typeof fetchApi>
export type Fetched = Received<typeof fetchApi>

export interface Position {
  /** The name or, from version 13, the id. */
  readonly topic: string
  readonly partition: number
  readonly fetchOffset: number
}

/** The client's side of KIP-227. Like Java's consumer, it sends what has changed since its previous request. */
export class SessionClient {
  kafka: KafkaSocket
  readonly version: number
  readonly positions = new Map<string, Position>()
  sessionId = 0
  sessionEpoch = 0
  #sent = new Map<string, Position>()

  constructor(kafka: KafkaSocket, version: number) {
    this.kafka = kafka
    this.version = version
  }

  seek(topic: string, partition: number, fetchOffset: number): void {
    this.positions.set(`${topic}/${partition}`, { topic, partition, fetchOffset })
  }

  forget(topic: string, partition: number): void {
    this.positions.delete(`${topic}/${partition}`)
  }

  async fetch(fields: Fetch = {}): Promise<Fetched> {
    const { sessionId, sessionEpoch, positions } = this
    const sent = sessionEpoch === 0 ? new Map<string, Position>() : this.#sent
    const changed = [...positions].filter(([key, now]) => sent.get(key)?.fetchOffset !== now.fetchOffset)
    const forgottenTopicsData = [...sent]
      .filter(([key]) => !positions.has(key))
      .map(([, { topic, partition }]) => ({ topic, topicId: topic, partitions: [partition] }))
    this.#sent = new Map(positions)
    const topics = topicsOf(changed.map(([, position]) => position))
    const request = { sessionId, sessionEpoch, topics, forgottenTopicsData, ...fields }
    const response = await this.kafka.call(fetchApi, this.version, request)
    if (response.errorCode === 0) this.sessionId = response.sessionId
    this.sessionEpoch = response.sessionId === 0 ? 0 : sessionEpoch + 1
    return response
  }
}

export function topicsOf(positions: Iterable<Position>): NonNullable<Fetch['topics']> {
  return Array.from(positions, ({ topic, partition, fetchOffset }) => ({
    topic,
    topicId: topic,
    partitions: [{ partition, fetchOffset, partitionMaxBytes: 2 ** 20 }],
  }))
}

/** The partitions of a response, by the keys of `SessionClient.positions`. */
export function partitionsOf({
  responses,
}: Fetched): Map<string, Fetched['responses'][number]['partitions'][number]> {
  return new Map(
    responses.flatMap(({ topic, topicId, partitions }) =>
      partitions.map((fetched) => [`${topic || topicId}/${fetched.partitionIndex}`, fetched] as const),
    ),
  )
}
