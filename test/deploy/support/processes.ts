// Child processes that cannot outlive the test's process, and waiting for conditions.
import { spawn } from 'node:child_process'
import { until, type WaitLimits } from '../../../benchmarks/until.ts'

/** A deadline against hangs. */
const WAIT_MS = 120_000
const POLL_MS = 200

export type Variables = Readonly<Record<string, string>>

export interface RunOptions {
  /** Added to the environment. */
  readonly env?: Variables
  readonly cwd?: string
  /** Written to standard input, which is then closed. */
  readonly input?: string
}

export interface Outcome {
  /** null if a signal ended the process. */
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

export interface Running {
  readonly pid: number
  readonly exited: Promise<Outcome>
  /** Standard output and standard error so far. */
  output(): string
  /** Rejects if the process exits without having printed the text. */
  waitForOutput(text: string): Promise<void>
  kill(signal?: NodeJS.Signals): Promise<Outcome>
}

/** A place in which programs run, such as a set of namespaces. */
export interface Runner {
  start(command: readonly string[], options?: RunOptions): Running
  run(command: readonly string[], options?: RunOptions): Promise<Outcome>
}

export function start(command: readonly string[], options: RunOptions = {}): Running {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('VLTAVA_'))
  const guard = process.platform === 'linux' ? ['setpriv', '--pdeathsig', 'KILL', '--'] : []
  const [program, ...args] = [...guard, ...command]
  const child = spawn(program!, args, {
    cwd: options.cwd,
    env: { ...Object.fromEntries(inherited), ...options.env },
  })
  let stdout = ''
  let stderr = ''
  let hasExited = false
  child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text))
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text))
  // A process may exit without reading its input.
  child.stdin.on('error', () => {}).end(options.input)
  const exited = new Promise<Outcome>((resolve, reject) =>
    child.on('error', reject).on('close', (code) => {
      hasExited = true
      resolve({ code, stdout, stderr })
    }),
  )
  const output = (): string => stdout + stderr
  return {
    pid: child.pid!,
    exited,
    output,
    async waitForOutput(text) {
      await until(
        () => `"${text}" in:\n${output()}`,
        () => hasExited || output().includes(text),
        PROCESS_WAIT,
      )
      if (!output().includes(text)) throw new Error(`The process exited before "${text}":\n${output()}`)
    },
    kill(signal = 'SIGKILL') {
      child.kill(signal)
      return exited
    },
  }
}

export function run(command: readonly string[], options: RunOptions = {}): Promise<Outcome> {
  return start(command, options).exited
}

/** Returns the standard output, or throws with all output if the exit code is not 0. */
export async function succeed(outcome: Promise<Outcome>): Promise<string> {
  const { code, stdout, stderr } = await outcome
  if (code !== 0) throw new Error(`Exit code ${code}:\n${stdout}${stderr}`)
  return stdout
}

export const PROCESS_WAIT: WaitLimits = { timeoutMs: WAIT_MS, pollMs: POLL_MS }

/** Quotes words for `sh`. */
export function shellLine(...words: readonly string[]): string {
  return words.map((word) => `'${word.replaceAll("'", `'\\''`)}'`).join(' ')
}
