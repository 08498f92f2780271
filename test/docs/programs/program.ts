// Runs the programs of the manual as processes, against the build in dist/.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import ts from 'typescript'
import { expect, onTestFinished } from 'vitest'
import { REPOSITORY_ROOT } from '../../tidy/real-tree.ts'

export interface Outcome {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** A Node process, which is killed at the end of the test if it has not ended by then. */
export class NodeProcess {
  readonly ended: Promise<Outcome>
  readonly #child: ChildProcess
  readonly #output = { stdout: '', stderr: '' }

  constructor(args: readonly string[], cwd = REPOSITORY_ROOT, env: Readonly<Record<string, string>> = {}) {
    const child = spawn(process.execPath, args, { cwd, env: { PATH: process.env['PATH'], ...env } })
    onTestFinished(() => void child.kill('SIGKILL'))
    for (const name of ['stdout', 'stderr'] as const) {
      child[name].setEncoding('utf8').on('data', (text: string) => {
        this.#output[name] += text
      })
    }
    this.#child = child
    this.ended = once(child, 'close').then(() => ({ code: child.exitCode, ...this.#output }))
  }

  /** Resolves to the first match in stdout, and rejects if the process ends without one. */
  async printed(pattern: RegExp): Promise<string> {
    let hasEnded = false
    for (;;) {
      const match = pattern.exec(this.#output.stdout)
      if (match !== null) return match[0]
      if (hasEnded) throw new Error(`ended without printing ${pattern}: ${JSON.stringify(this.#output)}`)
      const more = once(this.#child.stdout!, 'data').then(() => false)
      hasEnded = await Promise.race([more, this.ended.then(() => true)])
    }
  }

  /** Resolves to stdout once the process has ended with code 0. */
  async succeeded(): Promise<string> {
    const { code, stdout, stderr } = await this.ended
    expect(code, `${stdout}\n${stderr}`).toBe(0)
    return stdout
  }

  terminate(signal: NodeJS.Signals = 'SIGTERM'): Promise<Outcome> {
    this.#child.kill(signal)
    return this.ended
  }
}

/** Starts a program with `address` in place of the broker that it names. */
export function startProgram(text: string, address: string, cwd?: string): NodeProcess {
  const source = text.replaceAll(/'(?:ws:\/\/)?127\.0\.0\.1:(?:7101|9092)'/g, JSON.stringify(address))
  // Node 20 has neither type stripping nor `await using`.
  const compilerOptions = { target: ts.ScriptTarget.ES2023, module: ts.ModuleKind.ESNext }
  const { outputText } = ts.transpileModule(source, { compilerOptions })
  return new NodeProcess(['--input-type=module', '--eval', outputText], cwd)
}
