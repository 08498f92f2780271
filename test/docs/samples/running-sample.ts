// Evaluates a sample inside the test's process, so that a check can call its exports and move the time of its cluster.
import { format } from 'node:util'
import { compileFunction } from 'node:vm'
import ts from 'typescript'
import { expect } from 'vitest'

export type Names = Readonly<Record<string, unknown>>

/** A deadline against hangs. */
export const POLL = { timeout: 60_000, interval: 10 } as const

export interface Surroundings {
  readonly load: (specifier: string) => Promise<Names>
  readonly globals: Names
  readonly env: Readonly<Record<string, string>>
}

/** As CommonJS, a sample gets its imports and its globals as parameters, so no global of the test changes. */
const COMPILER_OPTIONS: ts.CompilerOptions = {
  target: ts.ScriptTarget.ES2023,
  module: ts.ModuleKind.CommonJS,
  experimentalDecorators: true,
}

export class RunningSample {
  readonly exports: Record<string, unknown> = {}
  /** One entry for each call of a method of `console`. */
  readonly lines: string[] = []
  /** The exported functions that the check has called. */
  readonly called = new Set<string>()
  /** Settles when the top level of the sample has ended. */
  readonly ended: Promise<void>
  readonly #signalHandlers = new Map<string, () => unknown>()
  #failure: { readonly error: unknown } | null = null

  constructor(text: string, surroundings: Surroundings) {
    this.ended = this.#evaluate(text, surroundings)
    this.ended.catch((error: unknown) => {
      this.#failure = { error }
    })
  }

  /** Calls an exported function. */
  async call<Result = unknown>(name: string, ...args: readonly unknown[]): Promise<Result> {
    expect(Object.keys(this.exports)).toContain(name)
    this.called.add(name)
    return await (this.exports[name] as (...args: readonly unknown[]) => Promise<Result>)(...args)
  }

  /** Waits for a condition, and rejects at once if the sample throws. */
  async until(isMet: () => boolean | Promise<boolean>): Promise<void> {
    await expect.poll(async () => this.#failure !== null || (await isMet()), POLL).toBe(true)
    this.throwIfFailed()
  }

  /** Waits for as many lines, and compares them with all that the sample has printed. */
  async printed(...expected: readonly unknown[]): Promise<void> {
    await this.until(() => this.lines.length >= expected.length)
    expect(this.lines).toEqual(expected)
  }

  /** Calls the sample's handler of SIGTERM, and waits for its end. */
  async terminate(): Promise<void> {
    await this.until(() => this.#signalHandlers.has('SIGTERM'))
    await this.#signalHandlers.get('SIGTERM')!()
    await this.ended
  }

  throwIfFailed(): void {
    if (this.#failure !== null) throw this.#failure.error
  }

  async #evaluate(text: string, { load, globals, env }: Surroundings): Promise<void> {
    const modules = new Map<string, Names>()
    for (const { fileName } of ts.preProcessFile(text).importedFiles)
      modules.set(fileName, { __esModule: true, ...(await load(fileName)) })
    const log = (...args: unknown[]): void => void this.lines.push(format(...args))
    const on = (signal: string, handler: () => unknown): void =>
      void this.#signalHandlers.set(signal, handler)
    const scope: Names = {
      exports: this.exports,
      require: (specifier: string) => modules.get(specifier),
      console: { log, info: log, warn: log, error: log, debug: () => {} },
      process: { env, on, once: on },
      fetch: () =>
        Promise.reject(new Error('A sample must not reach the network: pass `fetch` in `globals`.')),
      ...globals,
    }
    const { outputText } = ts.transpileModule(text, { compilerOptions: COMPILER_OPTIONS })
    await compileFunction(
      `return (async () => {${outputText}\n})()`,
      Object.keys(scope),
    )(...Object.values(scope))
  }
}
