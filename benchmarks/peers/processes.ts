// Starts servers and clients as processes, and ends them. Their data is thrown away, so nothing shuts down gracefully.
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { lastLines } from '../../dist/cli/local/broker-processes.js'

export const READY_MS = 180_000
const TOOL_MS = 300_000

/** A peer is not installed. The message says how to get it. */
export class Missing extends Error {}

export type CommandLine = readonly [string, ...string[]]

/** Runs a program to its end. @throws Missing with the remedy when there is no such program. */
export async function outputOf([program, ...args]: CommandLine, remedy: string): Promise<string> {
  try {
    return (await promisify(execFile)(program, args, { timeout: TOOL_MS })).stdout
  } catch (cause) {
    const { code, stdout, stderr } = cause as { code: unknown; stdout: string; stderr: string }
    if (code === 'ENOENT') throw new Missing(`${program} was not found; ${remedy}`)
    if ((cause as { killed?: boolean }).killed)
      throw new Error(`${program} did not end within ${TOOL_MS / 1_000} s`, { cause })
    throw new Error(`${program} failed: ${(stdout + stderr).trim().slice(0, 500)}`, { cause })
  }
}

/** @throws Missing when the program is not there or too old. */
export async function versionOf(program: string, least: string): Promise<string> {
  const remedy = `install version ${least} or newer`
  const version = /\d+(\.\d+)*/.exec(await outputOf([program, '--version'], remedy))?.[0] ?? '0'
  if (version.localeCompare(least, 'en', { numeric: true }) < 0)
    throw new Missing(`${program} has version ${version}; ${remedy}`)
  return version
}

/** Processes that share a temporary directory and end together. */
export class Processes {
  readonly directory: string
  readonly #logs = new Map<ChildProcess, string>()
  readonly #kills: (() => void)[] = []

  constructor(parent: string) {
    this.directory = mkdtempSync(join(parent, 'vltava-bench-'))
  }

  get pids(): readonly number[] {
    return [...this.#logs.keys()].flatMap(({ pid }) => pid ?? [])
  }

  start([program, ...args]: CommandLine, { pipes = false, env = {} } = {}): ChildProcess {
    const file = join(this.directory, `process-${this.#logs.size}.log`)
    const log = openSync(file, 'a')
    const child = spawn(program, args, {
      cwd: this.directory,
      // As Vltava's nodes are: Linux may share the cores out by session.
      detached: true,
      stdio: pipes ? ['pipe', 'pipe', log] : ['ignore', log, log],
      // The stripped pipeline gets as many threads for files as Vltava's launcher sets.
      env: { UV_THREADPOOL_SIZE: '16', ...env, ...process.env },
    })
    closeSync(log)
    // `check` reports a process that has ended or never began.
    child.on('error', () => {})
    child.stdin?.on('error', () => {})
    this.#logs.set(child, file)
    return child
  }

  /** @throws Error with the end of its log when a process has ended. */
  check(): void {
    for (const [{ exitCode, signalCode, spawnfile }, file] of this.#logs) {
      const end = exitCode ?? signalCode
      if (end !== null) throw new Error(`${spawnfile} ended with ${end}:\n${lastLines(file, 15).join('\n')}`)
    }
  }

  /** Waits until every process has logged a line of this kind. */
  async whenLogged(line: RegExp): Promise<void> {
    const deadlineMs = performance.now() + READY_MS
    for (const file of this.#logs.values()) {
      while (!lastLines(file, 1_000).some((logged) => line.test(logged))) {
        this.check()
        if (performance.now() > deadlineMs)
          throw new Error(
            `a server was not ready within ${READY_MS / 1_000} s:\n${lastLines(file, 5).join('\n')}`,
          )
        await delay(100)
      }
    }
  }

  /** For a process or a proxy that other code has started for this group. */
  atEnd(kill: () => void): void {
    this.#kills.push(kill)
  }

  /** Synchronous, so that it can run at the exit of this process. A second call kills nothing: the ids may have been reused. */
  end(): void {
    for (const kill of this.#kills.splice(0)) kill()
    for (const child of this.#logs.keys()) child.kill('SIGKILL')
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 })
  }
}
