// Keeps simulations deterministic (SIM-2): the APIs in the three lists below throw while simulated code runs. Those are the common ways to
// the real clock, timers, randomness and I/O. Anything else, such as `readFileSync`, still works.
import { syncBuiltinESMExports } from 'node:module'

type PatchableObject = Record<string, unknown>
type AnyFunction = (...args: unknown[]) => unknown

/** The functions that throw during a simulation, by built-in module; a null module means the global object. */
const NONDETERMINISTIC_FUNCTIONS: readonly (readonly [module: string | null, names: readonly string[]])[] = [
  [null, ['setTimeout', 'setInterval', 'setImmediate', 'fetch']],
  ['node:timers', ['setTimeout', 'setInterval', 'setImmediate']],
  ['node:timers/promises', ['setTimeout', 'setInterval', 'setImmediate']],
  ['node:crypto', ['randomBytes', 'randomFill', 'randomFillSync', 'randomInt', 'randomUUID']],
  ['node:fs', ['open', 'read', 'write', 'readFile', 'writeFile', 'stat', 'readdir', 'watch']],
  ['node:fs', ['createReadStream', 'createWriteStream']],
  ['node:fs/promises', ['open', 'readFile', 'writeFile', 'appendFile', 'stat', 'readdir', 'mkdir']],
  ['node:fs/promises', ['rm', 'rename', 'access', 'unlink']],
  ['node:net', ['connect', 'createConnection', 'createServer']],
  ['node:http', ['request', 'get', 'createServer']],
  ['node:child_process', ['spawn', 'exec', 'execFile', 'fork']],
  ['node:zlib', ['gzip', 'gunzip', 'deflate', 'inflate', 'brotliCompress', 'brotliDecompress']],
  ['node:process', ['hrtime', 'uptime']],
]

const NONDETERMINISTIC_METHODS: readonly (readonly [owner: string, names: readonly string[]])[] = [
  ['Math', ['random']],
  ['performance', ['now']],
  ['crypto', ['getRandomValues', 'randomUUID']],
  ['AbortSignal', ['timeout']],
]

/** These constructors throw during a simulation; `Date` only when it would read the clock. */
const NONDETERMINISTIC_CLASSES = [
  'Date',
  'WeakRef',
  'FinalizationRegistry',
  'WebSocket',
  'MessageChannel',
  'BroadcastChannel',
] as const

/** Marks the wrapper functions that this module installs; shared by all copies of the module. */
const WRAPPER_TAG = Symbol.for('vltava.poison')

const FIX_HINT = 'Take time, timers, randomness and I/O from the simulation.'

/** Simulated code called a nondeterministic API; the stack trace shows where. */
export class PoisonError extends Error {
  override readonly name = 'PoisonError'
}

/** Wraps nondeterministic APIs, until `uninstall`, so that they throw between `startEnforcing` and `stopEnforcing`. */
export class NondeterministicApiGuard {
  readonly #restoreCallbacks: (() => void)[] = []
  readonly #onForbiddenCall: (error: PoisonError) => void
  #isEnforcing = false

  /** `onForbiddenCall` gets each error before it is thrown, because the simulated code may catch it. */
  constructor(onForbiddenCall: (error: PoisonError) => void) {
    this.#onForbiddenCall = onForbiddenCall
    for (const [module, names] of NONDETERMINISTIC_FUNCTIONS) {
      const owner = (module === null
        ? globalThis
        : process.getBuiltinModule(module)) as unknown as PatchableObject
      for (const name of names)
        this.#guardFunction(owner, name, module === null ? name : `${name} of ${module}`)
    }
    for (const [name, methods] of NONDETERMINISTIC_METHODS) {
      const owner = (globalThis as unknown as PatchableObject)[name] as PatchableObject | undefined
      for (const method of methods)
        if (owner !== undefined) this.#guardFunction(owner, method, `${name}.${method}`)
    }
    for (const name of NONDETERMINISTIC_CLASSES) this.#guardConstructor(name)
    syncBuiltinESMExports()
  }

  /** Whether the globals are already patched. A second instance could restore them in the wrong order. */
  static get isInstalled(): boolean {
    return Object.hasOwn(globalThis.setTimeout, WRAPPER_TAG)
  }

  startEnforcing(): void {
    this.#isEnforcing = true
  }

  stopEnforcing(): void {
    this.#isEnforcing = false
  }

  uninstall(): void {
    for (const undo of this.#restoreCallbacks.splice(0).reverse()) undo()
    syncBuiltinESMExports()
  }

  #throwIfEnforcing(name: string): void {
    if (!this.#isEnforcing) return
    const error = new PoisonError(`${name} was used inside of a simulation. ${FIX_HINT}`)
    this.#onForbiddenCall(error)
    throw error
  }

  #guardFunction(owner: PatchableObject, name: string, label: string): void {
    const real = owner[name]
    if (typeof real === 'function') this.#replace(owner, name, this.#wrap(real as AnyFunction, label))
  }

  /** Also wraps the function's own function properties, such as process.hrtime.bigint and the promisified exec. */
  #wrap(real: AnyFunction, label: string): AnyFunction {
    const throwIfEnforcing = (): void => this.#throwIfEnforcing(label)
    const wrapper = function (this: unknown, ...args: unknown[]): unknown {
      throwIfEnforcing()
      return real.apply(this, args)
    }
    const own: Record<PropertyKey, PropertyDescriptor> = Object.getOwnPropertyDescriptors(real)
    for (const key of Reflect.ownKeys(own)) {
      const { value } = own[key]! as { readonly value?: unknown }
      // A promisified function refers to itself through `promisify.custom`.
      if (value === real) own[key] = { ...own[key], value: wrapper }
      else if (typeof value === 'function')
        own[key] = { ...own[key], value: this.#wrap(value as AnyFunction, `${String(key)} of ${label}`) }
    }
    Object.defineProperties(wrapper, { ...own, [WRAPPER_TAG]: { value: true } })
    return wrapper
  }

  #guardConstructor(name: string): void {
    const real = (globalThis as unknown as PatchableObject)[name]
    if (typeof real !== 'function') return
    const throwIfEnforcing = (method = ''): void => this.#throwIfEnforcing(`${name}${method}`)
    const isForbidden = (args: readonly unknown[]): boolean => name !== 'Date' || args.length === 0
    const wrapper: unknown = new Proxy(real, {
      construct(target, args: unknown[], newTarget): object {
        if (isForbidden(args)) throwIfEnforcing()
        return Reflect.construct(target, args, newTarget === wrapper ? target : newTarget) as object
      },
      apply(target, self, args: unknown[]): unknown {
        throwIfEnforcing()
        return Reflect.apply(target, self, args)
      },
      get(target, property, receiver): unknown {
        if (name === 'Date' && property === 'now') {
          return () => {
            throwIfEnforcing('.now')
            return Date.prototype.getTime.call(Reflect.construct(target, []))
          }
        }
        return Reflect.get(target, property, receiver)
      },
    })
    this.#replace(globalThis as unknown as PatchableObject, name, wrapper)
  }

  #replace(owner: PatchableObject, name: string, wrapper: unknown): void {
    const before = Object.getOwnPropertyDescriptor(owner, name)
    Object.defineProperty(owner, name, {
      value: wrapper,
      configurable: true,
      writable: true,
      enumerable: before?.enumerable ?? false,
    })
    this.#restoreCallbacks.push(() => {
      if (before === undefined) delete owner[name]
      else Object.defineProperty(owner, name, before)
    })
  }
}
