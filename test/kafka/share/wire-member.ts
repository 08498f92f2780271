// A member of a share group that is driven request by request.
import { expect } from 'vitest'
import {
  shareAcknowledgeApi,
  shareFetchApi,
  shareGroupHeartbeatApi,
} from '../../../src/formats/kafka-wire/apis/share-groups.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import type { Received, Sent } from '../kafka-socket.ts'
import type { Caller } from '../transactions/wire-producer.ts'

export const [GAP, ACCEPT, RELEASE, REJECT, RENEW] = [0, 1, 2, 3, 4]
export const NO_WAIT = { maxWaitMs: 0, minBytes: 0, maxBytes: 0, maxRecords: 0 } as const

type Fetch = Sent<typeof shareFetchApi>
export type Fetched = Received<typeof shareFetchApi>
/** The first and the last offset, then the types. */
export type Batch = readonly [number, number, ...number[]]

/** Each range as `partition:first-last#deliveryCount`. */
export function acquiredIn({ responses }: Fetched): string[] {
  return responses.flatMap(({ partitions }) =>
    partitions.flatMap(({ partitionIndex, acquiredRecords }) =>
      acquiredRecords.map(
        (range) => `${partitionIndex}:${range.firstOffset}-${range.lastOffset}#${range.deliveryCount}`,
      ),
    ),
  )
}

export class WireMember {
  readonly ids: { readonly groupId: string; readonly memberId: string }
  readonly topicId: TopicId
  leader: Caller
  /** Of the next request. */
  epoch = 0

  constructor(ids: WireMember['ids'], topicId: TopicId, leader: Caller) {
    this.ids = ids
    this.topicId = topicId
    this.leader = leader
  }

  async join(coordinator: Caller, topic: string): Promise<Received<typeof shareGroupHeartbeatApi>> {
    const joined = await coordinator.call(shareGroupHeartbeatApi, 1, {
      ...this.ids,
      subscribedTopicNames: [topic],
    })
    expect(joined).toMatchObject({ errorCode: 0 })
    return joined
  }

  topics(batches: readonly Batch[] = [], partitionIndex = 0): NonNullable<Fetch['topics']> {
    const acknowledgementBatches = batches.map(([firstOffset, lastOffset, ...acknowledgeTypes]) => ({
      firstOffset,
      lastOffset,
      acknowledgeTypes,
    }))
    return [{ topicId: this.topicId, partitions: [{ partitionIndex, acknowledgementBatches }] }]
  }

  /** The first one names partition 0. */
  fetch({ version = 2, ...request }: Fetch & { readonly version?: number } = {}): Promise<Fetched> {
    const shareSessionEpoch = request.shareSessionEpoch ?? this.epoch++
    const topics = shareSessionEpoch === 0 ? this.topics() : []
    const defaults = { maxWaitMs: 5_000, minBytes: 1, maxRecords: 500, topics }
    return this.leader.call(shareFetchApi, version, {
      ...this.ids,
      ...defaults,
      shareSessionEpoch,
      ...request,
    })
  }

  async acquire(request: Parameters<WireMember['fetch']>[0] = {}): Promise<string[]> {
    const fetched = await this.fetch(request)
    expect(fetched.errorCode).toBe(0)
    return acquiredIn(fetched)
  }

  /** @returns the error code of the request, or else of partition 0 */
  async acknowledge(
    batches: readonly Batch[],
    { version = 2, ...request }: Sent<typeof shareAcknowledgeApi> & { readonly version?: number } = {},
  ): Promise<number> {
    const { errorCode, responses } = await this.leader.call(shareAcknowledgeApi, version, {
      ...this.ids,
      shareSessionEpoch: request.shareSessionEpoch ?? this.epoch++,
      topics: this.topics(batches),
      ...request,
    })
    return errorCode || responses[0]!.partitions[0]!.errorCode
  }
}
