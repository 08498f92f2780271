// Delays the responses and the notifications of one connection independently, so that each can overtake the other. TCP keeps their
// order, but the processes do not: a response may wait for a write at its sender, and for its promise at its receiver.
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

/** The notifications keep their order, and so do all other messages. */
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

  /** Delivers what is held, because a close overtakes no message that has arrived. */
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
