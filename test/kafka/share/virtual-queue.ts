import { findCoordinatorApi } from '../../../src/formats/kafka-wire/apis/groups.ts'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import type { VirtualTopic } from '../../support/stage.ts'
import { type VirtualConnection, VirtualKafka } from '../transactions/virtual-kafka.ts'
import { WireMember } from './wire-member.ts'

/** A share group and a topic of the same name, on three brokers with virtual time. */
export class VirtualQueue {
  readonly kafka = new VirtualKafka()
  coordinatorNode!: SimulatedNode
  coordinator!: VirtualConnection
  #offsetsTopic!: VirtualTopic

  get name(): string {
    return this.kafka.topic.name
  }

  get topicId(): string {
    return this.kafka.topic.id
  }

  get nowMs(): number {
    return this.kafka.stage.nowMs
  }

  async start(): Promise<this> {
    const { kafka } = this
    await kafka.start()
    // This creates the topic. The response has no node, because virtual brokers advertise no Kafka listener.
    await kafka.connect().call(findCoordinatorApi, 3, { key: 'any' })
    this.#offsetsTopic = await kafka.stage.findTopic(OFFSETS_TOPIC)
    return this
  }

  /** Lets tests share a cluster. */
  async next(configs: Readonly<Record<string, string>> = {}): Promise<void> {
    const { kafka } = this
    const { cluster } = kafka.stage
    await kafka.nextTopic()
    const { client } = cluster.client()
    const set = { 'share.auto.offset.reset': 'earliest', ...configs }
    await kafka.run(() => client.admin.groups.alterConfigs({ group: this.name, set }))
    await kafka.run(() => client.close())
    await kafka.stage.pass(200)
    this.coordinatorNode = this.#offsetsTopic.leaders[0]!
    this.coordinator = kafka.connect(this.coordinatorNode)
  }

  /** A member of the group with a connection to the leader of partition 0, and no session yet. */
  async member(memberId: string, leader = this.connectToLeader()): Promise<WireMember> {
    const member = new WireMember({ groupId: this.name, memberId }, this.topicId, leader)
    await member.join(this.coordinator, this.name)
    return member
  }

  connectToLeader(partition = 0): VirtualConnection {
    return this.kafka.connect(this.kafka.leaderOf(partition))
  }

  /** Writes one batch. */
  async write(count: number, partition = 0): Promise<void> {
    const timestampMs = Math.floor(this.coordinatorNode.server!.broker!.environment.clock.wallMs())
    const records = batchOf(Array.from({ length: count }, (_, i) => record(`job ${i}`, { timestampMs })))
    const topicData = [{ name: this.name, partitionData: [{ index: partition, records }] }]
    await this.connectToLeader(partition).call(produceApi, 10, { acks: -1, timeoutMs: 10_000, topicData })
  }

  /** For use inside `kafka.run`. */
  sleep(delayMs: number): Promise<void> {
    const { clock } = this.coordinatorNode.server!.broker!.environment
    return new Promise((resolve) => clock.setTimer(delayMs, resolve))
  }
}
