// The process port: the identity of this process, whether another one runs, and the only way to end this one after a failure.

/** Distinguishes a process from a later one with the same pid. */
export interface ProcessIdentity {
  /** Identifies the boot of the machine; a lock from an earlier boot is stale. */
  readonly bootId: string
  readonly pid: number
  /** The start time of the process as the kernel counts it; distinguishes re-used pids. */
  readonly startTime: string
}

export interface Process {
  readonly identity: ProcessIdentity
  /** The limit of open descriptors, such as files and connections; Infinity without a limit. */
  readonly descriptorsMax: number
  /** The memory that this process may use: the limit of its container, else the memory of the machine. */
  readonly memoryMaxBytes: number
  /** The resident memory of this process now; absent where it is unknown. */
  readonly memoryBytes?: number
  /** Whether the process still runs on this machine. */
  isRunning(identity: ProcessIdentity): boolean
  /**
   * Ends the process because going on would be unsafe, as after a failed fsync or a broken invariant. The in-memory process
   * records the reason and stops its node instead.
   * @param error null where the reason says everything
   */
  fail(reason: string, error: unknown): void
}
