// The temporary directory, ports and processes of one engine test. Everything ends with the test.
import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import type { CommandLine } from '../../../benchmarks/peers/processes.ts'
import { until } from '../../../benchmarks/until.ts'
import { lastLines } from '../../../src/cli/local/broker-processes.ts'
import { freePorts } from '../../../src/cli/local/ports.ts'

/** A deadline against hangs, not a measure of speed. */
const WAIT_MS = 300_000
const POLL_MS = 250
const LOG_LINES_SHOWN = 8

export interface Daemon {
  /** Everything that the process has printed so far. */
  log(): string
  /** Sends the signal and waits for the exit. */
  stop(signal?: NodeJS.Signals): Promise<void>
}

interface Started {
  readonly name: string
  readonly child: ChildProcess
  readonly killSignal: NodeJS.Signals
  readonly logFile: string
  readonly exited: Promise<number | string | null>
}

export class Testbed {
  readonly directory = mkdtempSync(join(tmpdir(), 'vltava-engines-'))
  readonly #started: Started[] = []
  /** The processes that must not exit by themselves. */
  readonly #daemons = new Set<Started>()
  readonly #cleanups: (() => unknown)[] = []

  /** Create it inside a test. */
  constructor() {
    onTestFinished(() => this.#end())
  }

  async port(): Promise<number> {
    return (await freePorts(1))[0]!
  }

  /** Writes a file and returns its path. */
  file(name: string, text: string): string {
    const path = join(this.directory, name)
    writeFileSync(path, text)
    return path
  }

  /** Writes a Java properties file. The values are not escaped. */
  properties(name: string, values: Readonly<Record<string, string | number | boolean>>): string {
    const lines = Object.entries(values).map(([key, value]) => `${key}=${value}\n`)
    return this.file(`${name}.properties`, lines.join(''))
  }

  /** Starts a process that runs until it is stopped. If it exits earlier, `until` fails. The end of the test sends `killSignal`. */
  start(name: string, command: CommandLine, killSignal: NodeJS.Signals = 'SIGKILL'): Daemon {
    const started = this.#spawn(name, command, killSignal)
    this.#daemons.add(started)
    return {
      log: () => readFileSync(started.logFile, 'utf8'),
      stop: async (signal = 'SIGTERM') => {
        this.#daemons.delete(started)
        started.child.kill(signal)
        await started.exited
      },
    }
  }

  /** Runs a process to its end and returns its stdout and stderr. Fails unless it exits with 0. */
  async run(name: string, command: CommandLine): Promise<string> {
    const started = this.#spawn(name, command, 'SIGKILL')
    const end = await started.exited
    if (end !== 0) throw new Error(`${name} exited with ${end}.\n${logTail(started)}`)
    return readFileSync(started.logFile, 'utf8')
  }

  /** Polls until `check` neither throws nor returns false. So it can hold `expect` calls, and the last failure is reported. */
  async until(condition: string, check: () => unknown): Promise<void> {
    let failure = ''
    const holds = async (): Promise<boolean> => {
      failure = ''
      try {
        if ((await check()) !== false) return true
      } catch (error) {
        failure = (error as Error).message
      }
      const dead = [...this.#daemons].find(({ child }) => (child.exitCode ?? child.signalCode) !== null)
      if (dead !== undefined) throw new Error(`${dead.name} exited before ${condition}.\n${logTail(dead)}`)
      return false
    }
    const describe = (): string => `${condition}. ${failure}\n${[...this.#daemons].map(logTail).join('\n')}`
    await until(describe, holds, { timeoutMs: WAIT_MS, pollMs: POLL_MS })
  }

  /** Cleanups run in reverse order, after the processes were killed. */
  atEnd(cleanup: () => unknown): void {
    this.#cleanups.unshift(cleanup)
  }

  #spawn(name: string, [program, ...args]: CommandLine, killSignal: NodeJS.Signals): Started {
    const logFile = join(this.directory, `${this.#started.length}-${name}.log`)
    const log = openSync(logFile, 'a')
    const child = spawn(program, args, { cwd: this.directory, stdio: ['ignore', log, log] })
    closeSync(log)
    const exited = new Promise<number | string | null>((resolve) => {
      child.on('error', (error) => resolve(error.message))
      child.on('exit', (code, signal) => resolve(code ?? signal))
    })
    const started = { name, child, killSignal, logFile, exited }
    this.#started.push(started)
    return started
  }

  async #end(): Promise<void> {
    for (const { child, killSignal } of this.#started) child.kill(killSignal)
    await Promise.all(this.#started.map(({ exited }) => exited))
    for (const cleanup of this.#cleanups) await cleanup()
    if (process.env['ENGINES_KEEP_FILES']) console.log(`The logs and data are in ${this.directory}.`)
    else rmSync(this.directory, { recursive: true, force: true, maxRetries: 10 })
  }
}

/** The end of a log, without the frames of Java's stack traces. */
function logTail({ name, logFile }: Started): string {
  const lines = lastLines(logFile, 400).filter((line) => !/^\s+(at |\.\.\. )/.test(line))
  return lines
    .slice(-LOG_LINES_SHOWN)
    .map((line) => `${name}: ${line.slice(0, 400)}`)
    .join('\n')
}
