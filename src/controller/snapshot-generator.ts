// Writes a snapshot of the committed metadata when due, one at a time. The image is immutable, so commits continue meanwhile.

import type { TaskRun } from '../base/async/task-monitor.ts'
import { NEVER, type TaskLoop, type TaskScope } from '../base/async/task-scope.ts'
import type { Entry } from '../core/raft/messages.ts'
import type { Snapshot } from '../core/raft/raft-log.ts'
import { isTransientError } from '../io/storage/files/file-system.ts'
import type { ControllerEnvironment } from './controller-environment.ts'
import { encodeSnapshot, type SnapshotState } from './metadata-snapshot.ts'
import type { SnapshotFiles } from './snapshot-files.ts'

/** Added to each log entry's size, so that empty entries also count toward the next snapshot. */
const ENTRY_OVERHEAD_BYTES = 24

export interface SnapshotGeneratorOptions extends Pick<ControllerEnvironment, 'clock' | 'cpu' | 'log'> {
  readonly tasks: TaskScope
  readonly files: SnapshotFiles
  readonly bytesBetweenSnapshots: number
  /** A snapshot is due at the first commit after this interval; 0 disables the time trigger. */
  readonly snapshotIntervalMs: number
  /** Called once a snapshot is durable. */
  readonly onWritten: (snapshot: Snapshot) => void
}

export class SnapshotGenerator {
  readonly #options: SnapshotGeneratorOptions
  /** One task for all snapshots, so that its failures add up however far apart they are. */
  readonly #writer: TaskLoop
  #bytesSinceSnapshot = 0
  #lastSnapshotAtMs: number
  /** The state that is being written. */
  #pending: SnapshotState | null = null

  constructor(options: SnapshotGeneratorOptions) {
    this.#options = options
    this.#lastSnapshotAtMs = options.clock.monotonicMs()
    this.#writer = options.tasks.whenWoken({ name: 'metadata-snapshot', onError: 'fatal' }, async (run) => {
      await this.#writeSnapshot(this.#pending!, run)
      this.#pending = null
      return NEVER
    })
  }

  /** Starts a snapshot if one is due. `state` is the state after applying the newly committed `entries`. */
  maybeSnapshot(entries: readonly Entry[], state: SnapshotState): void {
    for (const { data } of entries) this.#bytesSinceSnapshot += ENTRY_OVERHEAD_BYTES + (data?.length ?? 0)
    const { clock, bytesBetweenSnapshots, snapshotIntervalMs } = this.#options
    const nowMs = clock.monotonicMs()
    const isDue =
      this.#bytesSinceSnapshot >= bytesBetweenSnapshots ||
      (snapshotIntervalMs > 0 && nowMs - this.#lastSnapshotAtMs >= snapshotIntervalMs)
    if (!isDue || this.#pending !== null) return
    this.resetSnapshotTriggers()
    this.#pending = state
    this.#writer.wake()
  }

  /** Call when a snapshot starts locally or arrives from the leader. */
  resetSnapshotTriggers(): void {
    this.#bytesSinceSnapshot = 0
    this.#lastSnapshotAtMs = this.#options.clock.monotonicMs()
  }

  /** Resolves when no snapshot write is in flight. */
  async stop(): Promise<void> {
    await this.#options.tasks.stop()
  }

  async #writeSnapshot(state: SnapshotState, run: TaskRun): Promise<void> {
    const { clock, cpu, files, log, tasks, onWritten } = this.#options
    const id = { index: state.image.metadataOffset, term: state.term }
    try {
      const data = await files.write(id, encodeSnapshot(state, { cpu, wallMs: clock.wallMs() }))
      if (tasks.isStopped) return
      log.info('metadata-snapshot-made', { ...id, bytes: data.length })
      onWritten({ ...id, data })
    } catch (error) {
      if (tasks.isStopped) return
      if (!isTransientError(error)) throw error
      // Not fatal, since the log is still complete. The next snapshot is attempted after the usual interval.
      run.recordFailure(error)
      log.error('metadata-snapshot-not-made', { ...id, error })
    }
  }
}
