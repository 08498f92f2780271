// Reads the share fetches and acknowledgements at the brokers' ends of their connections, and enters them into the ledger.

import { fromWireError, type RequestOf, type WireError } from '../../../src/formats/protocol/api.ts'
import { closeShareSession, shareAcknowledge, shareFetch } from '../../../src/formats/protocol/queues.ts'
import { decodeRequestBody, decodeResponseBody } from '../../../src/formats/protocol/wire/codec.ts'
import { decodeFrame, FRAME_KIND, type Frame } from '../../../src/formats/protocol/wire/frame.ts'
import type { TopicPartition } from '../../../src/model/ids.ts'
import { HEADER_MAX_BYTES } from '../../../src/model/limits.ts'
import type { ChannelTap } from '../../../src/testing/network/simulated-channel.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import type {
  AcknowledgementOutcome,
  Delivery,
  DeliveryLedger,
  Job,
  Leadership,
  Moment,
} from './delivery-ledger.ts'

type Incarnation = NonNullable<SimulatedNode['currentIncarnation']>

interface Member {
  readonly name: string
  closes: number
  /** Of its last fetch. */
  connection: ConnectionTap | null
}

export interface ShareTapOptions {
  readonly ledger: DeliveryLedger
  readonly nowMs: () => number
  readonly onDelivered: (job: Job, delivery: Delivery) => void
  readonly onAccept: (job: Job) => void
  readonly onAcceptConfirmed: (node: SimulatedNode) => void
  /** A violation must not be thrown into the broker's code. */
  readonly onFailure: (thrown: unknown) => void
  readonly onTrace: (line: string) => void
}

export class ShareTap {
  readonly #options: ShareTapOptions
  readonly #members = new WeakMap<Incarnation, Map<string, Member>>()

  constructor(options: ShareTapOptions) {
    this.#options = options
  }

  /** For a connection that the node has just accepted. */
  tap(node: SimulatedNode): ChannelTap {
    const incarnation = node.currentIncarnation!
    const members = this.#members.get(incarnation) ?? new Map<string, Member>()
    this.#members.set(incarnation, members)
    return new ConnectionTap({ ...this.#options, node, incarnation, members })
  }
}

interface ConnectionTapOptions extends ShareTapOptions {
  readonly node: SimulatedNode
  readonly incarnation: Incarnation
  /** Of all connections of the broker, by group and member id. */
  readonly members: Map<string, Member>
}

class ConnectionTap implements ChannelTap {
  readonly #options: ConnectionTapOptions
  /** By correlation id. */
  readonly #awaited = new Map<number, (response: Frame) => void>()
  /** The groups of the awaited fetches that may acquire records, by correlation id. */
  readonly #acquiring = new Map<number, string>()
  /** The requests whose last response only ends their window. */
  readonly #withWindow = new Set<number>()

  constructor(options: ConnectionTapOptions) {
    this.#options = options
  }

  onReceived(message: Uint8Array): void {
    this.#read(message, [FRAME_KIND.request], ({ apiKey, correlationId, body }) => {
      if (apiKey === shareFetch.key) {
        const request = decodeRequestBody(shareFetch, body)
        this.#awaited.set(correlationId, this.#onFetch(request))
        if (request.maxRecords > 0) this.#acquiring.set(correlationId, request.groupId)
      } else if (apiKey === shareAcknowledge.key)
        this.#awaited.set(correlationId, this.#onAcknowledge(decodeRequestBody(shareAcknowledge, body)))
      else if (apiKey === closeShareSession.key)
        this.#endSession(this.#memberOf(decodeRequestBody(closeShareSession, body)))
    })
  }

  onSent(message: Uint8Array): void {
    if (this.#awaited.size === 0) return
    this.#read(message, [FRAME_KIND.response, FRAME_KIND.openResponse], (frame) => {
      const onResponse = this.#awaited.get(frame.correlationId)
      if (frame.kind === FRAME_KIND.openResponse) {
        this.#withWindow.add(frame.correlationId)
        onResponse?.(frame)
        return
      }
      this.#awaited.delete(frame.correlationId)
      this.#acquiring.delete(frame.correlationId)
      if (!this.#withWindow.delete(frame.correlationId) && frame.errorCode === 0) onResponse?.(frame)
    })
  }

  onClosed(): void {
    for (const member of this.#options.members.values()) this.#endSession(member)
    for (const group of this.#acquiring.values()) this.#options.ledger.addUnansweredFetch(group)
    this.#acquiring.clear()
  }

  #endSession(member: Member): void {
    if (member.connection === this) member.closes++
  }

  #read(message: Uint8Array, kinds: readonly Frame['kind'][], onFrame: (frame: Frame) => void): void {
    try {
      const frame = decodeFrame(message, HEADER_MAX_BYTES)
      if (kinds.includes(frame.kind)) onFrame(frame)
    } catch (thrown) {
      this.#options.onFailure(thrown)
    }
  }

  #onFetch(request: RequestOf<typeof shareFetch>): (response: Frame) => void {
    const { ledger, nowMs, onDelivered } = this.#options
    const holder = this.#memberOf(request)
    if (holder.connection !== this) holder.closes++
    holder.connection = this
    const requestedMs = nowMs()
    return ({ body }) => {
      for (const part of decodeResponseBody(shareFetch, body).partitions) {
        const { lockId, lockDurationMs } = part
        const leadership = this.#leadershipOf(part)
        for (const range of part.acquired) {
          const { deliveryCount } = range
          const delivery = {
            holder,
            leadership,
            lockId,
            lockDurationMs,
            deliveryCount,
            requestedMs,
            sent: this.#now(),
          }
          for (const job of this.#jobsOf(request, { ...part, ...range }, `delivery ${deliveryCount}`)) {
            ledger.addDelivery(job, delivery)
            onDelivered(job, delivery)
          }
        }
      }
    }
  }

  #onAcknowledge(request: RequestOf<typeof shareAcknowledge>): (response: Frame) => void {
    const { ledger, node, nowMs, onAccept, onAcceptConfirmed } = this.#options
    const holder = this.#memberOf(request)
    const received = this.#now()
    const answers = request.acknowledgements.map((range) => {
      const { lockId, type, delayMs } = range
      const leadership = this.#leadershipOf(range)
      return this.#jobsOf(request, range, type).map((job) => {
        if (type === 'accept') onAccept(job)
        return ledger.addAcknowledgement(job, { holder, leadership, lockId, type, delayMs, received })
      })
    })
    return ({ body }) => {
      for (const [i, error] of decodeResponseBody(shareAcknowledge, body).errors.entries()) {
        const range = request.acknowledgements[i]!
        const outcome = outcomeOf(error)
        this.#jobsOf(request, range, `${range.type} ${outcome}`)
        for (const answer of answers[i]!) answer(outcome, nowMs())
        if (range.type === 'accept' && outcome === 'confirmed') onAcceptConfirmed(node)
      }
    }
  }

  /** Also writes the range into the trace. It is empty while a starting broker does not know the topic. */
  #jobsOf(
    { groupId: group, memberId }: { readonly groupId: string; readonly memberId: string },
    range: TopicPartition & {
      readonly lockId: number
      readonly firstOffset: number
      readonly lastOffset: number
    },
    event: string,
  ): readonly Job[] {
    const { incarnation, node, onTrace } = this.#options
    const { topicId, partition, lockId, firstOffset, lastOffset } = range
    const topic = incarnation.server?.broker?.image.topics.get(topicId)?.name
    if (topic === undefined) return []
    onTrace(
      `${node.name} ${event}: ${topic}/${partition}@${firstOffset}-${lastOffset} ${group}/${memberId} lock ${lockId}`,
    )
    return Array.from({ length: lastOffset - firstOffset + 1 }, (_, i) => ({
      group,
      topic,
      partition,
      offset: firstOffset + i,
    }))
  }

  #leadershipOf({ topicId, partition }: TopicPartition): Leadership {
    const { incarnation, node } = this.#options
    const registry = incarnation.server?.broker?.registry
    const leader = registry?.find(registry.keyOf(topicId, partition))?.leader
    return { nodeId: node.id, incarnation: incarnation.number, leaderEpoch: leader?.leaderEpoch ?? -1 }
  }

  #memberOf({ groupId, memberId }: { readonly groupId: string; readonly memberId: string }): Member {
    const { members } = this.#options
    const name = `${groupId}/${memberId}`
    const member = members.get(name) ?? { name, closes: 0, connection: null }
    members.set(name, member)
    return member
  }

  #now(): Moment {
    const { nowMs, incarnation } = this.#options
    return { trueMs: nowMs(), brokerMs: incarnation.clock.monotonicMs() }
  }
}

function outcomeOf(error: WireError | null): AcknowledgementOutcome {
  if (error === null) return 'confirmed'
  return fromWireError(error).code === 'INVALID_RECORD_STATE' ? 'refused' : 'unknown'
}
