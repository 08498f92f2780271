// The group "billing" of a virtual cluster, spoken to request by request: no client retries or hides anything.

import { expect } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../../../src/formats/protocol/api.ts'
import { describeGroup } from '../../../src/formats/protocol/group-admin.ts'
import {
  commitPositions,
  fetchPositions,
  findCoordinator,
  groupChanged,
  groupHeartbeat,
} from '../../../src/formats/protocol/groups.ts'
import type { Connection } from '../../../src/io/net/connection.ts'
import { openConnection } from '../../../src/io/net/open-connection.ts'
import { Router } from '../../../src/io/net/router.ts'
import { errorNameForCode } from '../../../src/model/errors.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'
import { SimulatedClock } from '../../../src/testing/simulation/simulated-clock.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { lines, Stage, type VirtualTopic } from '../../support/stage.ts'

export const groupId = 'billing'

export class Wire {
  /** Members that were asked for a heartbeat. */
  readonly told: string[] = []
  connection!: Connection
  readonly #stage: Stage

  constructor(stage: Stage) {
    this.#stage = stage
  }

  async connect(node: SimulatedNode): Promise<this> {
    const { kernel, network } = this.#stage
    const clock = new SimulatedClock({ kernel })
    const log = new RecordingLog()
    const router = new Router(log)
    router.handle(groupChanged, ({ body }) => {
      this.told.push(body.memberId)
      return null
    })
    const { url } = node.server!.broker!.image.brokers.get(node.id)!
    const transport = network.endpoint({ name: `wire-${kernel.nowMs}`, clock })
    const opening = openConnection({
      transport,
      url,
      router,
      clock,
      log,
      software: 'test',
      clusterId: null,
      asPeer: null,
      timeoutMs: 1_000,
    })
    this.connection = (await this.#stage.done(opening)).connection
    return this
  }

  /** Time stands still. */
  async send<A extends AnyApi>(api: A, request: RequestOf<A>): Promise<ResponseOf<A>> {
    return (await this.connection.request(api, request, { timeoutMs: 20_000 })).body
  }

  ask<A extends AnyApi>(api: A, request: RequestOf<A>): Promise<ResponseOf<A>> {
    return this.#stage.done(this.send(api, request))
  }
}

export class WiredGroup {
  readonly stage: Stage
  readonly admin: Client['admin']
  /** To the coordinator. */
  readonly wire: Wire
  /** Two partitions, the first with ten records. */
  orders!: VirtualTopic
  /** The group's partition of the internal topic. */
  store!: VirtualTopic
  topics: readonly string[] = ['orders']
  readonly #answers = new Map<string, ResponseOf<typeof groupHeartbeat>>()

  constructor(settings: Readonly<Record<string, number | string>> = {}) {
    this.stage = new Stage({
      seed: 1,
      nodes: 3,
      settings: { 'offsets.topic.num.partitions': 2, ...settings },
    })
    for (const node of this.stage.nodes) node.start()
    this.admin = this.stage.newClient().admin
    this.wire = new Wire(this.stage)
  }

  async start(): Promise<this> {
    const { stage, wire } = this
    await stage.untilAllReady()
    this.orders = await stage.createTopic({ name: 'orders', partitions: 2 })
    await this.orders.send(lines('order', 10))
    await wire.connect(stage.node(1))
    const { partition } = await wire.ask(findCoordinator, { groupId, create: true })
    await stage.pass(200)
    this.store = await stage.findTopic(OFFSETS_TOPIC)
    this.store.partition = partition
    await this.follow()
    return this
  }

  get coordinator(): SimulatedNode {
    return this.store.leaders[0]!
  }

  get others(): readonly SimulatedNode[] {
    return this.stage.nodes.filter((node) => node !== this.coordinator)
  }

  /** Connects to the coordinator when there is one. */
  async follow(): Promise<void> {
    await this.stage.until(() => this.store.leaders.length > 0)
    await this.stage.pass(300)
    await this.wire.connect(this.coordinator)
  }

  /** The member owns just the partitions of its last answer. */
  heartbeatOf(memberId: string): RequestOf<typeof groupHeartbeat> {
    const { memberEpoch = 0, assignment: owned = [] } = this.#answers.get(memberId) ?? {}
    const profile = { instanceId: null, clientId: 'test', rack: null, assignor: null, topics: this.topics }
    return { ...profile, groupId, memberId, memberEpoch, owned, rebalanceTimeoutMs: 60_000 }
  }

  /** @returns the assigned partitions */
  async beat(memberId: string, wire = this.wire): Promise<readonly number[]> {
    const answer = await wire.ask(groupHeartbeat, this.heartbeatOf(memberId))
    this.#answers.set(memberId, answer)
    return answer.assignment.flatMap(({ partitions }) => partitions)
  }

  commitOf(memberId: string | null, offset: number, topic = this.orders): RequestOf<typeof commitPositions> {
    const member =
      memberId === null ? null : { memberId, memberEpoch: this.#answers.get(memberId)!.memberEpoch }
    const positions = [
      { topicId: topic.id, partition: topic.partition, offset, leaderEpoch: 0, rewind: true },
    ]
    return { groupId, member, initial: false, positions, transaction: null }
  }

  /** @returns the error of the position */
  async commit(memberId: string | null, offset: number, topic = this.orders): Promise<string | null> {
    const { error } = (await this.wire.ask(commitPositions, this.commitOf(memberId, offset, topic)))
      .positions[0]!
    return error === null ? null : errorNameForCode(error.code)
  }

  async offsets({ requireStable = false } = {}): Promise<readonly number[]> {
    const { positions } = await this.wire.ask(fetchPositions, { groupId, topics: null, requireStable })
    return positions.map(({ offset }) => offset)
  }

  async members(): Promise<readonly string[]> {
    const { members } = await this.wire.ask(describeGroup, { groupId })
    return members.map(({ memberId }) => memberId).toSorted()
  }
}

export async function expectRefusal(work: Promise<unknown>, code: string, words = ''): Promise<void> {
  await expect(work).rejects.toMatchObject({ code, message: expect.stringContaining(words) as string })
}
