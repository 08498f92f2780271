// Traps the real clock, timers, randomness and I/O while simulated code runs. A call throws immediately, naming the function,
// instead of making the run nondeterministic (SIM-2).
import { syncBuiltinESMExports } from 'node:module'

type Holder = Record<string, unknown>
type AnyFunction = (...args: unknown[]) => unknown

/** Functions to trap, by built-in module; null means the global object. */
const FUNCTIONS: readonly (readonly [module: string | null, names: readonly string[]])[] = [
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

/** Methods of global objects to trap. */
const METHODS: readonly (readonly [holder: string, names: readonly string[]])[] = [
  ['Math', ['random']],
  ['performance', ['now']],
  ['crypto', ['getRandomValues', 'randomUUID']],
  ['AbortSignal', ['timeout']],
]

/** Constructors to trap; `Date` only when it would read the clock. */
const CLASSES = [
  'Date',
  'WeakRef',
  'FinalizationRegistry',
  'WebSocket',
  'MessageChannel',
  'BroadcastChannel',
] as const

/** Marks a trap function; shared by all copies of this module. */
const MARK = Symbol.for('vltava.poison')

const INSTEAD = 'Take time, timers, randomness and I/O from the simulation.'

/** Simulated code called a nondeterministic API; the stack trace shows where. */
export class PoisonError extends Error {
  override readonly name = 'PoisonError'
}

/** Installs traps on nondeterministic APIs. They pass calls through until `begin`, and are uninstalled by `remove`. */
export class NodePoison {
  readonly #undo: (() => void)[] = []
  readonly #onUse: (error: PoisonError) => void
  #isOn = false

  /** @param onUse called for each trapped call, because the simulated code may catch the error. */
  constructor(onUse: (error: PoisonError) => void) {
    this.#onUse = onUse
    for (const [module, names] of FUNCTIONS) {
      const holder = (module === null ? globalThis : process.getBuiltinModule(module)) as unknown as Holder
      for (const name of names) this.#gate(holder, name, module === null ? name : `${name} of ${module}`)
    }
    for (const [name, methods] of METHODS) {
      const holder = (globalThis as unknown as Holder)[name] as Holder | undefined
      for (const method of methods) if (holder !== undefined) this.#gate(holder, method, `${name}.${method}`)
    }
    for (const name of CLASSES) this.#gateClass(name)
    syncBuiltinESMExports()
  }

  /** Whether an instance is installed. Two could not be uninstalled in arbitrary order. */
  static get isInstalled(): boolean {
    return Object.hasOwn(globalThis.setTimeout, MARK)
  }

  /** Makes every trapped API throw a PoisonError. */
  begin(): void {
    this.#isOn = true
  }

  end(): void {
    this.#isOn = false
  }

  /** Restores the original functions. */
  remove(): void {
    for (const undo of this.#undo.splice(0).reverse()) undo()
    syncBuiltinESMExports()
  }

  #refuse(name: string): void {
    if (!this.#isOn) return
    const error = new PoisonError(`${name} was used inside of a simulation. ${INSTEAD}`)
    this.#onUse(error)
    throw error
  }

  #gate(holder: Holder, name: string, shown: string): void {
    const real = holder[name]
    if (typeof real === 'function') this.#replace(holder, name, this.#gateOf(real as AnyFunction, shown))
  }

  /** Also wraps the function's own function properties, such as process.hrtime.bigint and the promisified exec. */
  #gateOf(real: AnyFunction, shown: string): AnyFunction {
    const refuse = (): void => this.#refuse(shown)
    const gate = function (this: unknown, ...args: unknown[]): unknown {
      refuse()
      return real.apply(this, args)
    }
    const own: Record<PropertyKey, PropertyDescriptor> = Object.getOwnPropertyDescriptors(real)
    for (const key of Reflect.ownKeys(own)) {
      const { value } = own[key]! as { readonly value?: unknown }
      // A promisified function refers to itself through `promisify.custom`.
      if (value === real) own[key] = { ...own[key], value: gate }
      else if (typeof value === 'function')
        own[key] = { ...own[key], value: this.#gateOf(value as AnyFunction, `${String(key)} of ${shown}`) }
    }
    Object.defineProperties(gate, { ...own, [MARK]: { value: true } })
    return gate
  }

  #gateClass(name: string): void {
    const real = (globalThis as unknown as Holder)[name]
    if (typeof real !== 'function') return
    const refuse = (method = ''): void => this.#refuse(`${name}${method}`)
    const readsClock = (args: readonly unknown[]): boolean => name !== 'Date' || args.length === 0
    const gate: unknown = new Proxy(real, {
      construct(target, args: unknown[], newTarget): object {
        if (readsClock(args)) refuse()
        return Reflect.construct(target, args, newTarget === gate ? target : newTarget) as object
      },
      apply(target, self, args: unknown[]): unknown {
        refuse()
        return Reflect.apply(target, self, args)
      },
      get(target, property, receiver): unknown {
        if (name === 'Date' && property === 'now') {
          return () => {
            refuse('.now')
            return Date.prototype.getTime.call(Reflect.construct(target, []))
          }
        }
        return Reflect.get(target, property, receiver)
      },
    })
    this.#replace(globalThis as unknown as Holder, name, gate)
  }

  #replace(holder: Holder, name: string, gate: unknown): void {
    const before = Object.getOwnPropertyDescriptor(holder, name)
    Object.defineProperty(holder, name, {
      value: gate,
      configurable: true,
      writable: true,
      enumerable: before?.enumerable ?? false,
    })
    this.#undo.push(() => {
      if (before === undefined) delete holder[name]
      else Object.defineProperty(holder, name, before)
    })
  }
}
