// Abstracts the OS process: its identity, resource limits, liveness checks, and exit on a fatal error.

/** Distinguishes a process from a later one with the same pid. */
export interface ProcessIdentity {
  /** Identifies the boot of the machine. */
  readonly bootId: string
  readonly pid: number
  /** The start time of the process as the kernel counts it; distinguishes re-used pids. */
  readonly startTime: string
}

export interface Process {
  readonly identity: ProcessIdentity
  /** Equal for processes that see each other's pids. Absent if no other container or machine can reach the disk, as in memory. */
  readonly pidNamespace?: string
  /** The name of the machine or container; absent if unknown. */
  readonly hostName?: string
  /** The file descriptor limit; Infinity if there is none. */
  readonly descriptorsMax: number
  /** The container's memory limit, or else the machine's total memory. */
  readonly memoryMaxBytes: number
  /** Current resident set size; absent if unknown. */
  readonly memoryBytes?: number
  isRunning(identity: ProcessIdentity): boolean
  /**
   * Exits on a fatal error, such as a failed fsync or a broken invariant; `error` is null if there is no underlying error. The
   * in-memory implementation records the reason and stops its node instead.
   */
  fail(reason: string, error: unknown): void
}
