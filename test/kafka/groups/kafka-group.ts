// Kafka's requests to the group "billing" of a virtual cluster: through the codec and the handlers, without a socket.
import { concatBytes } from '../../../src/base/bytes.ts'
import type { BrokerNode } from '../../../src/broker/broker-node.ts'
import { consumerGroupHeartbeatApi } from '../../../src/formats/kafka-wire/apis/consumer-groups.ts'
import {
  encodeAssignment,
  encodeSubscription,
} from '../../../src/formats/kafka-wire/apis/consumer-protocol.ts'
import { offsetCommitApi } from '../../../src/formats/kafka-wire/apis/group-offsets.ts'
import { heartbeatApi, joinGroupApi, syncGroupApi } from '../../../src/formats/kafka-wire/apis/groups.ts'
import {
  decodeRequest,
  decodeRequestHeader,
  decodeResponse,
  encodeRequest,
  encodeResponse,
} from '../../../src/formats/kafka-wire/codec/frame.ts'
import type { KafkaApi } from '../../../src/formats/kafka-wire/codec/schema.ts'
import { addClassicGroupHandlers } from '../../../src/kafka/groups/classic-groups.ts'
import { addConsumerHeartbeatHandler } from '../../../src/kafka/groups/consumer-heartbeats.ts'
import { addFindCoordinatorHandler } from '../../../src/kafka/groups/find-coordinator.ts'
import { addGroupAdminHandlers } from '../../../src/kafka/groups/group-admin.ts'
import { addOffsetHandlers } from '../../../src/kafka/groups/offsets.ts'
import type { KafkaClientConnection, KafkaHandler, KafkaRouter } from '../../../src/kafka/serving/call.ts'
import { ANONYMOUS } from '../../../src/model/login.ts'
import { UNRESTRICTED } from '../../../src/security/acl/permissions.ts'
import { groupId, type WiredGroup } from '../../broker/groups/wired-group.ts'
import type { Received, Sent } from '../kafka-socket.ts'

export const SUBSCRIPTION = encodeSubscription({ topics: ['orders'] })
export const ASSIGNMENT = encodeAssignment({ partitions: [{ topic: 'orders', partitions: [0, 1] }] })
export const JOIN = {
  groupId,
  sessionTimeoutMs: 6_000,
  protocolType: 'consumer',
  protocols: [{ name: 'sticky', metadata: SUBSCRIPTION }],
}
export const JOIN_848 = { rebalanceTimeoutMs: 60_000, subscribedTopicNames: ['orders'], topicPartitions: [] }

const frameOf = (parts: readonly Uint8Array[]): Uint8Array => concatBytes(parts).subarray(4)

/** One connection, by default to the present coordinator. */
export class KafkaGroup implements KafkaClientConnection, KafkaRouter {
  readonly host = '127.0.0.1'
  readonly tls = null
  readonly login = ANONYMOUS
  readonly brokerAddress = { host: 'localhost', port: 9092 }
  readonly listener = { protocol: 'kafka', name: null, isDefault: true } as const
  readonly openedAtMs = 0
  isOpen = true
  readonly #group: WiredGroup
  readonly #broker: BrokerNode
  readonly #handlers = new Map<KafkaApi, unknown>()
  readonly #onClose = new Set<() => void>()

  constructor(group: WiredGroup, node = group.coordinator) {
    this.#group = group
    this.#broker = node.server!.broker!
    addFindCoordinatorHandler(this)
    addClassicGroupHandlers(this, this.#broker)
    addConsumerHeartbeatHandler(this)
    addOffsetHandlers(this)
    addGroupAdminHandlers(this)
  }

  handle<A extends KafkaApi>(api: A, _policy: unknown, handler: KafkaHandler<A>): void {
    this.#handlers.set(api, handler)
  }

  onClose(callback: () => void): () => void {
    this.#onClose.add(callback)
    return () => void this.#onClose.delete(callback)
  }

  close(): void {
    this.isOpen = false
    for (const callback of this.#onClose) callback()
  }

  /** Time stands still. */
  async send<A extends KafkaApi>(api: A, sent: Sent<A>, version = api.maxVersion): Promise<Received<A>> {
    const frame = frameOf(encodeRequest(api, version, 1, sent))
    const request = decodeRequest(api, decodeRequestHeader(frame), frame)
    const handler = this.#handlers.get(api) as KafkaHandler<A>
    const response = await handler({
      broker: this.#broker,
      request,
      version,
      clientId: 'odd\n'.repeat(99),
      connection: this,
      permissions: UNRESTRICTED,
    })
    return decodeResponse(api, version, frameOf(encodeResponse(api, version, 1, response!))).response
  }

  ask<A extends KafkaApi>(api: A, sent: Sent<A>, version?: number): Promise<Received<A>> {
    return this.#group.stage.done(this.send(api, sent, version))
  }

  /** Becomes the only classic member. @returns its id */
  async lead(): Promise<string> {
    const { memberId } = await this.ask(joinGroupApi, JOIN)
    const { generationId } = await this.ask(joinGroupApi, { ...JOIN, memberId })
    await this.ask(syncGroupApi, {
      groupId,
      memberId,
      generationId,
      assignments: [{ memberId, assignment: ASSIGNMENT }],
    })
    return memberId
  }

  async beat(memberId: string, generationId = 1): Promise<number> {
    return (await this.ask(heartbeatApi, { groupId, memberId, generationId })).errorCode
  }

  beat848(
    memberId: string,
    memberEpoch: number,
    news: Sent<typeof consumerGroupHeartbeatApi> = {},
  ): Promise<Received<typeof consumerGroupHeartbeatApi>> {
    return this.ask(consumerGroupHeartbeatApi, { groupId, memberId, memberEpoch, ...news })
  }

  /** By default offset 4 of partition 0. */
  async commit(memberId: string, epoch: number, position: object = {}): Promise<number> {
    const topics = [{ name: 'orders', partitions: [{ committedOffset: 4, ...position }] }]
    const answer = await this.ask(
      offsetCommitApi,
      {
        groupId,
        memberId,
        generationIdOrMemberEpoch: epoch,
        topics,
      },
      9,
    )
    return answer.topics[0]!.partitions[0]!.errorCode
  }
}
