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
    // A task can be reused for the next record of its batch. If that has happened, this call has finished, and gets a signal of its own
    // instead of that of the later record.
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

/**
 * `{ ...context }` and `Object.keys(context)` see only own properties, and must include `signal`. These traps define it as an own property
 * when such an operation begins, so a handler that only reads `context.signal` does not pay for that.
 */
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
