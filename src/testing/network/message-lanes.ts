// An optional fault of the simulated network: it delays the responses and the notifications (one-way messages) that arrive on one
// connection independently, so that each kind can overtake the other. TCP keeps their order, but the processes do not: a response may wait
// for a write at its sender, and for its promise at its receiver. A lane is the queue of the delayed messages of one kind.
import type { Timer } from '../../base/clock.ts'
import { API_BY_KEY } from '../../formats/protocol/wire/api-table.ts'
import { decodeFrame, isResponseKind } from '../../formats/protocol/wire/frame.ts'
import { HEADER_MAX_BYTES } from '../../model/limits.ts'
import { type NetworkProcess, setProcessTimer } from './network-process.ts'

interface Lane {
  readonly held: { readonly message: Uint8Array; readonly dueMs: number }[]
  timer: Timer | null
}

export interface MessageLanesOptions {
  readonly process: NetworkProcess
  /** Called once for each response and each notification. */
  readonly nextDelayMs: () => number
  readonly deliver: (message: Uint8Array) => void
}

/** Has one lane for notifications, and one for all other messages. Within a lane, messages keep their order. */
export class MessageLanes {
  readonly #options: MessageLanesOptions
  readonly #notifications: Lane = { held: [], timer: null }
  readonly #others: Lane = { held: [], timer: null }

  constructor(options: MessageLanesOptions) {
    this.#options = options
  }

  add(message: Uint8Array): void {
    const { process, nextDelayMs, deliver } = this.#options
    const { kind, apiKey } = decodeFrame(message, HEADER_MAX_BYTES)
    const isNotification = API_BY_KEY.get(apiKey)?.oneWay === true
    const lane = isNotification ? this.#notifications : this.#others
    const delayMs = isNotification || isResponseKind(kind) ? nextDelayMs() : 0
    if (delayMs === 0 && lane.held.length === 0) {
      deliver(message)
      return
    }
    lane.held.push({ message, dueMs: process.clock.monotonicMs() + delayMs })
    this.#schedule(lane)
  }

  /**
   * Delivers all delayed messages at once. It is called when the connection closes, because a close must not overtake a message that has
   * arrived.
   */
  flush(): void {
    for (const lane of [this.#others, this.#notifications]) {
      lane.timer?.cancel()
      lane.timer = null
      for (const { message } of lane.held.splice(0)) this.#options.deliver(message)
    }
  }

  #schedule(lane: Lane): void {
    const { process, deliver } = this.#options
    const [first] = lane.held
    if (first === undefined || lane.timer !== null) return
    lane.timer = setProcessTimer(process, Math.max(0, first.dueMs - process.clock.monotonicMs()), () => {
      lane.timer = null
      // A drifting clock may read slightly less than the due time.
      const nowMs = Math.max(first.dueMs, process.clock.monotonicMs())
      while (lane.held.length > 0 && lane.held[0]!.dueMs <= nowMs) deliver(lane.held.shift()!.message)
      this.#schedule(lane)
    })
  }
}
