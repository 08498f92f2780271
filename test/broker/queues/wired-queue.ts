// The queue "billing" on one partition of a virtual cluster, spoken to request by request.
import type { ConsumerRecord } from '../../../src/client/common/records.ts'
import {
  leaveQueue,
  queueHeartbeat,
  shareAcknowledge,
  shareFetch,
} from '../../../src/formats/protocol/queues.ts'
import { errorNameForCode } from '../../../src/model/errors.ts'
import type { QueueOptions } from '../../../src/model/queues/queue-policy.ts'
import type { AcknowledgeType } from '../../../src/model/queues/share-state.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { offsetsOf } from '../../core/queues/partitions.ts'
import { lines, type VirtualTopic } from '../../support/stage.ts'
import { groupId, Wire, WiredGroup } from '../groups/wired-group.ts'

const OPTIONS = {
  deliveryCountLimit: 2,
  lockDurationMs: 10_000,
  backoffMs: 0,
  backoffMaxMs: null,
  deadLetterTopic: 'dlq.jobs',
  isolation: null,
}

export class Member {
  readonly wire: Wire
  readonly memberId: string
  mayWait = false
  readonly #queue: WiredQueue
  #lockId = 0

  constructor(queue: WiredQueue, memberId: string) {
    this.#queue = queue
    this.memberId = memberId
    this.wire = new Wire(queue.stage)
  }

  /** Time stands still. Resolves to the offsets, to the code of an error, or for a watching fetch to `hasMore`. */
  async park(maxRecords: number, maxWaitMs: number): Promise<number[] | string | boolean> {
    const topics = [{ topicId: this.#queue.jobs.id, partitions: [0] }]
    const request = {
      groupId,
      memberId: this.memberId,
      topics,
      maxRecords,
      maxBytes: 1e6,
      maxWaitMs,
      extraWaitMs: 0,
    }
    const {
      partitions: [result],
      hasMore,
    } = await this.wire.send(shareFetch, request)
    if (result === undefined) return maxRecords === 0 ? hasMore : []
    this.#lockId = result.lockId
    return result.error === null ? offsetsOf(result.acquired) : errorNameForCode(result.error.code)
  }

  fetch(maxRecords: number, maxWaitMs = 0) {
    return this.#queue.stage.done(this.park(maxRecords, maxWaitMs))
  }

  /** Time stands still. Acknowledges records of the last fetch, and resolves to the code of the error. */
  async send(
    type: AcknowledgeType,
    firstOffset: number,
    lastOffset = firstOffset,
    error: string | null = null,
  ) {
    const range = {
      topicId: this.#queue.jobs.id,
      partition: 0,
      lockId: this.#lockId,
      firstOffset,
      lastOffset,
    }
    const acknowledgements = [{ ...range, type, error, cause: null }]
    const [result] = (
      await this.wire.send(shareAcknowledge, {
        groupId,
        memberId: this.memberId,
        acknowledgements,
        mayWait: this.mayWait,
      })
    ).errors
    return result ? errorNameForCode(result.code) : null
  }

  ack(...args: Parameters<Member['send']>) {
    return this.#queue.stage.done(this.send(...args))
  }
}

export class WiredQueue {
  readonly group = new WiredGroup()
  readonly stage = this.group.stage
  readonly admin = this.group.admin
  jobs!: VirtualTopic
  #memberCount = 0

  /** The group has subscribed and left again, which is all that a leader needs. */
  async start(
    records: number,
    options: Partial<QueueOptions> = {},
    configs: Record<string, string> = {},
  ): Promise<this> {
    const { stage, group } = this
    await group.start()
    this.jobs = await stage.createTopic({ name: 'jobs', configs })
    await stage.createTopic({ name: 'dlq.jobs' })
    await this.jobs.send(lines('job', records))
    await this.subscribe(options)
    return this
  }

  async subscribe(options: Partial<QueueOptions>): Promise<void> {
    const { group } = this
    const topics = [{ topic: 'jobs', from: null }]
    await group.wire.ask(queueHeartbeat, {
      groupId,
      memberId: 'm',
      clientId: '',
      topics,
      options: { ...OPTIONS, ...options },
    })
    await group.wire.ask(leaveQueue, { groupId, memberId: 'm' })
  }

  get leader(): SimulatedNode {
    return this.jobs.leaders[0]!
  }

  get shares() {
    return this.leader.server!.broker!.shares
  }

  get status() {
    return [...this.shares.loadedPartitions()][0]?.status
  }

  async member(node = this.leader): Promise<Member> {
    const member = new Member(this, `member-${++this.#memberCount}`)
    await member.wire.connect(node)
    return member
  }

  async letters(): Promise<readonly ConsumerRecord[]> {
    const client = this.stage.newClient()
    return (
      await this.stage.done(client.read({ topic: 'dlq.jobs', partition: 0, from: 'beginning', limit: 1_000 }))
    ).records
  }
}
