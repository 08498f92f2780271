// Helpers for promises, and for values that are only sometimes promises. Synchronous state machines must not import this directory.

export interface Deferred<T> {
  readonly promise: Promise<T>
  readonly resolve: (value: T) => void
  readonly reject: (error: unknown) => void
}

export function deferred<T>(): Deferred<T> {
  let resolve!: (value: T) => void
  let reject!: (error: unknown) => void
  const promise = new Promise<T>((onResolve, onReject) => {
    resolve = onResolve
    reject = onReject
  })
  return { promise, resolve, reject }
}

/** For steps that are rarely async, such as codecs and cached reads. A promise for each would double the cost of a record. */
export type MaybeAsync<T> = T | PromiseLike<T>

export function isPromiseLike<T>(value: MaybeAsync<T>): value is PromiseLike<T> {
  return typeof value === 'object' && value !== null && typeof (value as PromiseLike<T>).then === 'function'
}

export function andThen<T, U>(value: MaybeAsync<T>, next: (value: T) => U | Promise<U>): U | Promise<U> {
  return isPromiseLike(value) ? Promise.resolve(value).then(next) : next(value)
}

/** For a promise that is awaited late, or never if another step fails first: its rejection does not count as unhandled. */
export function mayBeUnawaited<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {})
  return promise
}

export function allMaybeAsync<T>(values: MaybeAsync<T>[]): MaybeAsync<T[]> {
  return values.some(isPromiseLike)
    ? mayBeUnawaited(Promise.all(values.map((one) => Promise.resolve(one))))
    : (values as T[])
}
