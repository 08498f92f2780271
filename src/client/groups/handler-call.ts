// The second argument of a handler. Its signal is created on first use, because that costs more than the rest of a delivery.
import type { Offset } from '../../model/ids.ts'
import { deliverySignal, type PendingDelivery } from './owned-partition.ts'
import type { HandlerTask } from './read-ahead-limiter.ts'
import type { HandlerContext, WorkerHandlerContext } from './run-options.ts'

/** Here `signal` is a getter of the class, which `{ ...context }` would lose. So applications get `toApplicationContext(call)` instead. */
export class HandlerCall implements WorkerHandlerContext {
  declare readonly attempt: number
  readonly #offset: Offset
  #delivery: PendingDelivery

  constructor(task: HandlerTask) {
    this.attempt = task.attempt
    this.#offset = task.pending.offset
    this.#delivery = task
  }

  get signal(): AbortSignal {
    const { owned, pending } = this.#delivery
    // The task has moved on to a later record, whose signal this finished call must not share.
    if (pending.offset !== this.#offset) {
      const finished = { ...pending, offset: this.#offset, abortController: null }
      this.#delivery = { value: null, owned, pending: finished }
    }
    return deliverySignal(this.#delivery)
  }
}

/** Behaves as `{ attempt, get signal() }`. V8 takes longer to create that literal than the client takes to deliver a record. */
export function toApplicationContext(call: HandlerCall): HandlerContext {
  return new Proxy(call, OWN_SIGNAL)
}

/** Makes `signal` an own property just before a spread or the like could tell the difference. */
const OWN_SIGNAL: ProxyHandler<HandlerCall> = {
  // The getter needs the call as its receiver, because a proxy has no private fields.
  get: (call, name) => Reflect.get(call, name),
  ownKeys: (call) => Reflect.ownKeys(withOwnSignal(call)),
  getOwnPropertyDescriptor: (call, name) => Reflect.getOwnPropertyDescriptor(withOwnSignal(call), name),
  preventExtensions: (call) => Reflect.preventExtensions(withOwnSignal(call)),
}

function withOwnSignal(call: HandlerCall): HandlerCall {
  if (Object.hasOwn(call, 'signal')) return call
  const get = (): AbortSignal => Reflect.get(HandlerCall.prototype, 'signal', call)
  return Object.defineProperty(call, 'signal', { get, enumerable: true, configurable: true })
}
