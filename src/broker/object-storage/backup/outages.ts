import type { PartitionKey } from '../../../model/ids.ts'
import type { OutagePolicy } from '../../cut/cluster-cut.ts'
import type { BackupContext } from './backup-context.ts'

/** How long a backup waits for a partition's leader. A failover or a quick restart takes less, and should not make a backup partial. */
const PATIENCE_MS = 30_000

/** Tracks how long each partition has had no leader that can serve the backup, and decides when to leave it out. */
export class Outages implements OutagePolicy {
  readonly #context: Pick<BackupContext, 'environment' | 'settings'>
  readonly #sinceMs = new Map<PartitionKey, number>()

  constructor(context: Pick<BackupContext, 'environment' | 'settings'>) {
    this.#context = context
  }

  /** Returns whether the backup has waited long enough for the partition. */
  noteUnavailable(key: PartitionKey): boolean {
    const { environment, settings } = this.#context
    const nowMs = environment.clock.monotonicMs()
    const sinceMs = this.#sinceMs.get(key) ?? nowMs
    this.#sinceMs.set(key, sinceMs)
    // A backup fails after `stallTimeoutMs` without progress, so leave the partition out well before that.
    return nowMs >= sinceMs + Math.min(PATIENCE_MS, settings.backup.stallTimeoutMs / 2)
  }

  noteAvailable(key: PartitionKey): void {
    this.#sinceMs.delete(key)
  }
}
