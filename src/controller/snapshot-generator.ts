// Writes a snapshot of the committed metadata when due, one at a time. The image is immutable, so commits continue meanwhile.
import type { Entry, Snapshot } from '../raft/types.ts'
import { isTransientError } from '../storage/files/file-system.ts'
import type { ControllerEnvironment } from './controller-environment.ts'
import { encodeSnapshot, type SnapshotState } from './metadata-snapshot.ts'
import type { SnapshotFiles } from './snapshot-files.ts'

/** Added to each log entry's size, so that empty entries also count toward the next snapshot. */
const ENTRY_OVERHEAD_BYTES = 24

export interface SnapshotGeneratorOptions
  extends Pick<ControllerEnvironment, 'clock' | 'cpu' | 'log' | 'process'> {
  readonly files: SnapshotFiles
  readonly bytesBetweenSnapshots: number
  /** A snapshot is due at the first commit after this interval; 0 disables the time trigger. */
  readonly snapshotIntervalMs: number
  /** Called once a snapshot is durable. */
  readonly onWritten: (snapshot: Snapshot) => void
}

export class SnapshotGenerator {
  readonly #options: SnapshotGeneratorOptions
  #bytesSinceSnapshot = 0
  #lastSnapshotAtMs: number
  #pendingWrite: Promise<void> | null = null
  #stopped = false

  constructor(options: SnapshotGeneratorOptions) {
    this.#options = options
    this.#lastSnapshotAtMs = options.clock.monotonicMs()
  }

  /** Starts a snapshot if one is due. `state` is the state after applying the newly committed `entries`. */
  maybeSnapshot(entries: readonly Entry[], state: SnapshotState): void {
    for (const { data } of entries) this.#bytesSinceSnapshot += ENTRY_OVERHEAD_BYTES + (data?.length ?? 0)
    const { clock, bytesBetweenSnapshots, snapshotIntervalMs } = this.#options
    const nowMs = clock.monotonicMs()
    const isDue =
      this.#bytesSinceSnapshot >= bytesBetweenSnapshots ||
      (snapshotIntervalMs > 0 && nowMs - this.#lastSnapshotAtMs >= snapshotIntervalMs)
    if (!isDue || this.#pendingWrite !== null || this.#stopped) return
    this.resetSnapshotTriggers()
    this.#pendingWrite = this.#writeSnapshot(state).finally(() => {
      this.#pendingWrite = null
    })
  }

  /** Call when a snapshot starts locally or arrives from the leader. */
  resetSnapshotTriggers(): void {
    this.#bytesSinceSnapshot = 0
    this.#lastSnapshotAtMs = this.#options.clock.monotonicMs()
  }

  /** Resolves when no snapshot write is in flight. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#pendingWrite
  }

  async #writeSnapshot(state: SnapshotState): Promise<void> {
    const { clock, cpu, files, log, process, onWritten } = this.#options
    const id = { index: state.image.metadataOffset, term: state.term }
    try {
      const data = await files.write(id, encodeSnapshot(state, { cpu, wallMs: clock.wallMs() }))
      if (this.#stopped) return
      log.info('metadata-snapshot-made', { ...id, bytes: data.length })
      onWritten({ ...id, data })
    } catch (error) {
      if (this.#stopped) return
      // Not fatal, since the log is still complete. The next snapshot is attempted after the usual interval.
      if (isTransientError(error)) log.error('metadata-snapshot-not-made', { ...id, error })
      else process.fail('a snapshot of the metadata could not be made', error)
    }
  }
}
