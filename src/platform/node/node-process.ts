// This room implements the ports of base/ with Node: process (here), clock, randomness, checksums, hashes and codecs.
import { readFileSync, writeSync } from 'node:fs'
import { totalmem } from 'node:os'
import { inspect } from 'node:util'
import type { Process, ProcessIdentity } from '../../base/process.ts'

interface NodeProcessOptions {
  /** Ends the process; `process.exit` by default. */
  readonly exit?: (code: number) => void
  /** Writes the last words synchronously; to stderr by default. */
  readonly writeError?: (text: string) => void
  /** Where the proc file system is mounted. Default /proc. */
  readonly procDirectory?: string
}

/** Stands in an identity where the system does not tell. */
const UNKNOWN = ''

/** Indexes in the fields after the command name. The first one, the state, is field 3 of proc_pid_stat(5). */
const STATE_FIELD = 0
const START_TIME_FIELD = 22 - 3

/**
 * This process, and whether others run. On Linux the boot id of the kernel and the start time of a process tell it from a later
 * one with the same pid. Without a proc file system (macOS, Windows) a process counts as running while its pid is in use, so a
 * stale lock can look held after another process got the pid. Processes in other pid namespaces, such as those of other
 * containers, are invisible.
 */
export function createNodeProcess(options: NodeProcessOptions = {}): Process {
  const { exit = (code) => process.exit(code), writeError = writeToStderr, procDirectory = '/proc' } = options
  const identity = readProcessIdentity(process.pid, procDirectory)
  const hasProc = identity.bootId !== UNKNOWN && identity.startTime !== UNKNOWN
  let memoryMaxBytes: number | null = null
  return {
    identity,
    get descriptorsMax() {
      return readDescriptorsMax(procDirectory)
    },
    get memoryBytes() {
      return process.memoryUsage.rss()
    },
    get memoryMaxBytes() {
      // Read once, so that all budgets derive from one value. Node returns 0 for an unknown limit, and 2^64 for none.
      memoryMaxBytes ??= Math.min(process.constrainedMemory() || Number.POSITIVE_INFINITY, totalmem())
      return memoryMaxBytes
    },
    isRunning(other) {
      if (!hasProc || other.bootId === UNKNOWN) return isPidInUse(other.pid)
      return other.bootId === identity.bootId && startTimeOf(other.pid, procDirectory) === other.startTime
    },
    fail(reason, error) {
      const details = error === null ? '' : `${inspect(error)}\n`
      writeError(`vltava: fatal: ${reason}\n${details}`)
      exit(1)
    },
  }
}

/**
 * The identity of any process, such as one just started, for a later `isRunning`.
 * @param pid of a running process. With a /proc the identity of an ended one counts as not running.
 */
export function readProcessIdentity(pid: number, procDirectory = '/proc'): ProcessIdentity {
  const bootId = readText(`${procDirectory}/sys/kernel/random/boot_id`)?.trim() ?? UNKNOWN
  return { bootId, pid, startTime: startTimeOf(pid, procDirectory) ?? UNKNOWN }
}

/**
 * The limit of open files for this process; Node raises the soft limit to the hard one when it starts. Without a proc file system
 * the diagnostic report of Node has it, except on Windows, where sockets do not count.
 */
function readDescriptorsMax(procDirectory: string): number {
  const [, soft] =
    /^Max open files +(\S+)/m.exec(readText(`${procDirectory}/self/limits`) ?? '') ?? reportedLimit()
  const limit = Number(soft)
  return Number.isSafeInteger(limit) && limit > 0 ? limit : Number.POSITIVE_INFINITY
}

function reportedLimit(): readonly unknown[] {
  if (process.platform === 'win32') return []
  const report = process.report.getReport() as { readonly userLimits?: Record<string, { soft: unknown }> }
  return ['', report.userLimits?.['open_files']?.soft]
}

function startTimeOf(pid: number, procDirectory: string): string | null {
  const stat = readText(`${procDirectory}/${pid}/stat`)
  return stat === null ? null : runningSince(stat)
}

/**
 * The start time in the text of /proc/<pid>/stat; null for a process that ended and only waits to be reaped, as many do
 * in containers whose first process never reaps. The command name may hold spaces and parentheses, so the fields are
 * counted from the last ')'.
 */
function runningSince(stat: string): string | null {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  const state = fields[STATE_FIELD]
  return state === 'Z' || state === 'X' ? null : (fields[START_TIME_FIELD] ?? null)
}

function isPidInUse(pid: number): boolean {
  try {
    // Signal 0 only checks.
    process.kill(pid, 0)
    return true
  } catch (error) {
    // EPERM: the process runs under another user. ESRCH: no process has this pid.
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}

function readText(path: string): string | null {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return null
  }
}

function writeToStderr(text: string): void {
  try {
    writeSync(2, text)
  } catch {
    // A closed or full stderr must not keep the process from ending.
  }
}
