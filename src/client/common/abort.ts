// Cancellation of calls by an AbortSignal.
import { VltavaError } from '../../model/errors.ts'
import { checkOptionName, customOption, type Option, type OptionNames, resolveOptions } from './options.ts'

export const SIGNAL_OPTION: Option<AbortSignal | null> = customOption<AbortSignal | null>({
  fallback: null,
  allowed: 'an AbortSignal or null',
  check: (value) => value === null || value instanceof AbortSignal,
})

/** The options of a call that can only be aborted. */
export interface AbortOptions {
  /** Aborts the call, which then rejects with ABORTED. Default: none. */
  readonly signal?: AbortSignal | null | undefined
}

const SIGNAL_ONLY: OptionNames = { known: ['signal'] }

/**
 * Checks the names of the options of a call that has no option table, and returns its signal. Two kinds of arguments have no names to
 * check. One is what `map` or an event emitter adds to the arguments of a method. The other is an object that is passed for the sake of
 * its signal: the record or context of a handler, or an object such as a `Request` or an `AbortController`.
 * @throws VltavaError INVALID_ARGUMENT
 */
export function resolveSignal(
  options: AbortOptions | undefined,
  call: string,
  names: OptionNames = SIGNAL_ONLY,
): AbortSignal | null {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) return null
  const signal = signalOf(options, call)
  // A `Request` or an `AbortController` inherits its `signal`, and the record or context of a handler has an `attempt`.
  if (signal === null || (Object.hasOwn(options, 'signal') && !('attempt' in options)))
    for (const name in options) checkOptionName(options, name, names, call)
  return signal
}

/** Like `resolveSignal`, for options whose names are checked elsewhere. */
export function signalOf(options: AbortOptions | undefined, call: string): AbortSignal | null {
  if (typeof options !== 'object' || options === null) return null
  if (options instanceof AbortSignal)
    throw new VltavaError('INVALID_ARGUMENT', `${call}: pass the AbortSignal in an object, as { signal }.`)
  const { signal = null } = options
  if (SIGNAL_OPTION.check(signal)) return signal
  return resolveOptions({ signal: SIGNAL_OPTION }, { signal }, call).signal
}

interface AbortedCall {
  /** The method's name, for the message. */
  readonly call: string
  /** What may still happen, such as `the record may still be stored`. Omit it only if the call certainly had no effect. */
  readonly possibleEffect?: string | undefined
}

export const CHANGE_WAS_SENT = 'a change was already sent, and may take effect'

export function abortedError(signal: AbortSignal, { call, possibleEffect }: AbortedCall): VltavaError {
  const definite = possibleEffect === undefined
  const outcome = definite ? 'It had no effect.' : `The outcome is unknown: ${possibleEffect}.`
  return new VltavaError('ABORTED', `${call}: the call was aborted by its signal. ${outcome}`, {
    definite,
    cause: signal.reason,
  })
}

/** The signal of one call. Without a signal it adds no promise to any step. */
export class CallAbort {
  readonly #listeners: SharedAbortListeners
  readonly #signal: AbortSignal | null
  readonly #call: string
  readonly #possibleEffect: string | undefined

  /** @param possibleEffect for a call whose abort is never `definite` */
  constructor(
    listeners: SharedAbortListeners,
    signal: AbortSignal | null,
    call: string,
    possibleEffect?: string,
  ) {
    this.#possibleEffect = possibleEffect
    this.#listeners = listeners
    this.#signal = signal
    this.#call = call
  }

  /** @throws VltavaError ABORTED */
  throwIfAborted(possibleEffect?: string): void {
    if (this.#signal?.aborted) throw this.#error(this.#signal, possibleEffect)
  }

  /**
   * Starts one step of the call, unless the signal has aborted, and rejects with ABORTED as soon as it does. The step itself runs
   * on, so a loop must pass each of its waits through here. The listener is removed when the step settles.
   * @param cancel frees what the step holds, if the signal aborts while it runs
   */
  step<T>(start: () => Promise<T>, cancel?: () => void): Promise<T> {
    const signal = this.#signal
    if (signal === null) return start()
    return new Promise((resolve, reject) => {
      this.throwIfAborted()
      const started = start()
      const onAbort = (): void => {
        reject(this.#error(signal))
        cancel?.()
      }
      const stopListening = this.#listeners.add(signal, onAbort)
      const settle =
        <V>(finish: (value: V) => void) =>
        (value: V): void => {
          stopListening()
          finish(value)
        }
      started.then(settle(resolve), settle(reject))
      // `start` may have run code of the application that aborted the signal.
      if (signal.aborted) settle(onAbort)(undefined)
    })
  }

  #error(signal: AbortSignal, possibleEffect: string | undefined = this.#possibleEffect): VltavaError {
    return abortedError(signal, { call: this.#call, possibleEffect })
  }
}

/** For calls without a signal. */
export function neverAborted(): CallAbort {
  return new CallAbort(new SharedAbortListeners(), null, '')
}

/** Shares one listener per AbortSignal among all calls and consumers of a client, because Node warns when a signal has more than ten. */
export class SharedAbortListeners {
  readonly #listenersBySignal = new Map<
    AbortSignal,
    { readonly callbacks: Set<() => void>; readonly listener: () => void }
  >()

  add(signal: AbortSignal, callback: () => void): () => void {
    const { callbacks } = this.#listenersBySignal.get(signal) ?? this.#addSharedListener(signal)
    callbacks.add(callback)
    return () => {
      // A repeated call must not remove the listener that later callbacks of this signal share.
      if (callbacks.delete(callback) && callbacks.size === 0) this.#removeSharedListener(signal)
    }
  }

  #addSharedListener(signal: AbortSignal): { readonly callbacks: Set<() => void> } {
    const callbacks = new Set<() => void>()
    const listener = (): void => {
      this.#removeSharedListener(signal)
      for (const callback of [...callbacks]) callback()
    }
    signal.addEventListener('abort', listener)
    const shared = { callbacks, listener }
    this.#listenersBySignal.set(signal, shared)
    return shared
  }

  #removeSharedListener(signal: AbortSignal): void {
    const shared = this.#listenersBySignal.get(signal)
    if (shared === undefined) return
    signal.removeEventListener('abort', shared.listener)
    this.#listenersBySignal.delete(signal)
  }
}
