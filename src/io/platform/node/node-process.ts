// What a node knows about its own process: its identity, its user and its limits, whether another process still runs, and the exit after a
// fatal error. The lock of a data directory uses the identity to recognize an owner that has died.
import { existsSync, readFileSync, readlinkSync, writeSync } from 'node:fs'
import { hostname, totalmem, userInfo } from 'node:os'
import { posix } from 'node:path'
import { inspect } from 'node:util'
import type { Process, ProcessIdentity } from '../../../base/process.ts'

interface NodeProcessOptions {
  readonly exit?: (code: number) => void
  /** Writes the fatal error message synchronously; to stderr by default. */
  readonly writeError?: (text: string) => void
  readonly procDirectory?: string
}

/** Used if the OS provides no boot id or process start time. */
const UNKNOWN_IDENTITY_FIELD = ''

/** Indexes into the fields of /proc/<pid>/stat after the command name. The state is field 3 in proc_pid_stat(5). */
const STAT_STATE_INDEX = 0
const STAT_START_TIME_INDEX = 22 - 3

/**
 * On Linux, the kernel's boot id and the process start time detect pid reuse. Without /proc (macOS, Windows) a process counts as
 * running while its pid is in use, so a stale lock can look held. Processes in other pid namespaces, such as other containers,
 * are invisible.
 */
export function createNodeProcess(options: NodeProcessOptions = {}): Process {
  const { exit = (code) => process.exit(code), writeError = writeToStderr, procDirectory = '/proc' } = options
  const identity = readProcessIdentity(process.pid, procDirectory)
  const hasProc = identity.bootId !== UNKNOWN_IDENTITY_FIELD && identity.startTime !== UNKNOWN_IDENTITY_FIELD
  let memoryMaxBytes: number | null = null
  return {
    identity,
    pidNamespace: `${identity.bootId || hostname()}/${readPidNamespace(procDirectory)}`,
    hostName: hostname(),
    get descriptorsMax() {
      return readDescriptorsMax(procDirectory)
    },
    get memoryBytes() {
      return process.memoryUsage.rss()
    },
    get memoryMaxBytes() {
      // Read the memory limit once, so that all budgets agree.
      memoryMaxBytes ??= readMemoryMaxBytes(procDirectory)
      return memoryMaxBytes
    },
    isRunning(other) {
      if (!hasProc || other.bootId === UNKNOWN_IDENTITY_FIELD) return isPidInUse(other.pid)
      return other.bootId === identity.bootId && readStartTime(other.pid, procDirectory) === other.startTime
    },
    fail(reason, error) {
      const details = error === null ? '' : `${inspect(error)}\n`
      writeError(`vltava: fatal: ${reason}\n${details}`)
      exit(1)
    },
  }
}

export function readProcessIdentity(pid: number, procDirectory = '/proc'): ProcessIdentity {
  const bootId = readProcText(`${procDirectory}/sys/kernel/random/boot_id`)?.trim() ?? UNKNOWN_IDENTITY_FIELD
  return { bootId, pid, startTime: readStartTime(pid, procDirectory) ?? UNKNOWN_IDENTITY_FIELD }
}

/** Identifies this process's pid namespace. The kernel reuses the number of a namespace only after all its processes have ended. */
function readPidNamespace(procDirectory: string): string {
  try {
    return process.platform === 'linux' ? readlinkSync(`${procDirectory}/self/ns/pid`) : process.platform
  } catch {
    return hostname()
  }
}

/** Reads the soft limit on open files (Node raises it to the hard limit) from /proc, or else Node's diagnostic report. */
function readDescriptorsMax(procDirectory: string): number {
  const limits = readProcText(`${procDirectory}/self/limits`) ?? ''
  const limit = Number(/^Max open files +(\S+)/m.exec(limits)?.[1] ?? fdLimitFromProcessReport())
  return Number.isSafeInteger(limit) && limit > 0 ? limit : Number.POSITIVE_INFINITY
}

function fdLimitFromProcessReport(): unknown {
  if (process.platform === 'win32') return undefined
  // By default the report looks up the host name of every open socket, which blocks for as long as DNS takes.
  const settings: { excludeNetwork?: boolean } & typeof process.report = process.report
  const { excludeNetwork = false } = settings
  settings.excludeNetwork = true
  const report = settings.getReport() as { readonly userLimits?: Record<string, { soft: unknown }> }
  settings.excludeNetwork = excludeNetwork
  return report.userLimits?.['open_files']?.soft
}

function readStartTime(pid: number, procDirectory: string): string | null {
  const stat = readProcText(`${procDirectory}/${pid}/stat`)
  return stat === null ? null : parseStartTime(stat)
}

/**
 * Parses the start time from /proc/<pid>/stat; null for a zombie, which is common in containers without an init process. The
 * command name may contain spaces and parentheses, so fields are counted from the last ')'.
 */
function parseStartTime(stat: string): string | null {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  const state = fields[STAT_STATE_INDEX]
  return state === 'Z' || state === 'X' ? null : (fields[STAT_START_TIME_INDEX] ?? null)
}

export function isPidInUse(pid: number): boolean {
  try {
    // Signal 0 only checks that the process exists.
    process.kill(pid, 0)
    return true
  } catch (error) {
    // EPERM: the process runs under another user. ESRCH: no process has this pid.
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}

function writeToStderr(text: string): void {
  try {
    writeSync(2, text)
  } catch {
    // A closed or full stderr must not prevent the exit.
  }
}

/**
 * The smallest of the machine's memory and the limits of the process. Node reports only the limit of the process's own cgroup, but the
 * kernel also enforces those of its ancestors, such as a systemd slice or a task of several containers.
 */
function readMemoryMaxBytes(procDirectory = '/proc'): number {
  // Node returns 0 for an unknown limit, and 2^64 for none. A file of cgroup v2 has "max" for none.
  const limits = [process.constrainedMemory(), ...readCgroupLimits(procDirectory)]
  return Math.min(totalmem(), ...limits.filter((bytes) => bytes > 0))
}

function readCgroupLimits(procDirectory: string): readonly number[] {
  const memberships = readProcText(`${procDirectory}/self/cgroup`) ?? ''
  const mounts = (readProcText(`${procDirectory}/self/mountinfo`) ?? '').split('\n')
  // A machine may mount both versions, but only one of them has the memory controller.
  const v1Path = /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.+)$/m.exec(memberships)?.[1]
  if (v1Path !== undefined) {
    const [own] = visibleAncestry(v1Path, mounts, / - cgroup \S+ \S*\bmemory\b/)
    // This figure includes the ancestors that a container cannot see.
    const stat = own === undefined ? null : readProcText(`${own}/memory.stat`)
    return [Number(/^hierarchical_memory_limit (\d+)$/m.exec(stat ?? '')?.[1])]
  }
  const v2Path = /^0::(.+)$/m.exec(memberships)?.[1]
  if (v2Path === undefined) return []
  // The kernel kills a process at memory.max, and throttles it heavily from memory.high on.
  return visibleAncestry(v2Path, mounts, / - cgroup2 /).flatMap((directory) =>
    ['memory.max', 'memory.high'].map((name) => Number(readProcText(`${directory}/${name}`))),
  )
}

/**
 * The directories of a cgroup and its ancestors, innermost first, as far as they are mounted. A container usually mounts only a subtree,
 * whose root is the fourth field of a line of mountinfo. The fifth is the mount point.
 */
function visibleAncestry(cgroup: string, mounts: readonly string[], fileSystem: RegExp): readonly string[] {
  // A cgroup outside the process's cgroup namespace is named like "/../other", and is not mounted.
  if (cgroup.split('/').includes('..')) return []
  for (const line of mounts.filter((mount) => fileSystem.test(mount))) {
    const [root = '', mountPoint = ''] = line.split(' ').slice(3, 5).map(unescapeOctal)
    if (!`${cgroup}/`.startsWith(posix.join(root, '/'))) continue
    const names = cgroup.slice(root.length).split('/').filter(Boolean)
    return [...names, ''].map((_, up) => posix.join(mountPoint, ...names.slice(0, names.length - up)))
  }
  return []
}

/** mountinfo writes whitespace and backslashes as octal escapes. */
function unescapeOctal(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, digits: string) =>
    String.fromCodePoint(Number.parseInt(digits, 8)),
  )
}

/** Reads a file that Linux provides in /proc or /sys; null if this system lacks it, or the process may not read it. */
function readProcText(path: string): string | null {
  // On Windows, /proc is a directory of the current drive. Under Wine it can be the host's, which has other pids.
  if (process.platform === 'win32' && path.startsWith('/proc/')) return null
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return null
  }
}

export interface Runner {
  /** Null if the user has no entry in /etc/passwd, as is common in containers. */
  readonly name: string | null
  /** Null on Windows. */
  readonly ids: { readonly uid: number; readonly gid: number } | null
  readonly place: 'kubernetes' | 'container' | 'host'
}

/**
 * Finds out which user runs this process, and whether it runs on a host, in a container or in Kubernetes. Error messages about file
 * permissions suggest a different remedy for each.
 */
export function currentRunner(): Runner {
  const [uid, gid] = [process.geteuid?.(), process.getegid?.()]
  // Podman sets the variable `container`, and does not always create /run/.containerenv.
  const isContainer =
    process.env['container'] !== undefined || existsSync('/.dockerenv') || existsSync('/run/.containerenv')
  return {
    name: userName(),
    ids: uid === undefined || gid === undefined ? null : { uid, gid },
    place: process.env['KUBERNETES_SERVICE_HOST'] ? 'kubernetes' : isContainer ? 'container' : 'host',
  }
}

function userName(): string | null {
  try {
    return userInfo().username
  } catch {
    return null
  }
}

const LIBUV_DEFAULT_THREADS = 4

/** The size of libuv's thread pool, which runs the file operations of this process. */
export function threadPoolSize(): number {
  return Number(process.env['UV_THREADPOOL_SIZE']) || LIBUV_DEFAULT_THREADS
}
