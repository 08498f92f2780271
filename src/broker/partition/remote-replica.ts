// The part of a hosted partition that deals with its *remote log*: the records that tiering or a restore keeps as objects in the
// object store. It tells the local log which offsets the objects cover, and deletes local segments that the objects have too.
// A partition without a remote log has no RemoteReplica.

import { rangeInPlace } from '../../core/log/remote-part.ts'
import { localDeletableBelow, trimmableBelow } from '../../core/replication/deletion-limits.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import type { Offset, PartitionKey } from '../../model/ids.ts'
import { untrustedRanges } from '../../model/object-storage/log-damage.ts'
import type { RemoteLog } from '../../model/object-storage/remote-log.ts'
import type { PartitionHistory } from '../object-storage/reads/partition-history.ts'
import type { FollowerRole } from './follower-role.ts'
import type { LeaderRole } from './leader-role.ts'
import { LocalStartLoader } from './local-start-loader.ts'
import type { PointGuard } from './point-guard.ts'
import { RemoteAlignment, type RemoteAlignmentOptions } from './remote-alignment.ts'

export interface RemoteTargetState {
  readonly remoteLog: RemoteLog
  /** Reads the partition's objects. */
  readonly history: () => PartitionHistory
  /** Requests another `Partition.update`, because the log is now ready to lead. */
  readonly onPrepared: () => void
}

interface Host {
  readonly key: PartitionKey
  readonly log: PartitionLog
  readonly leader: LeaderRole | null
  readonly follower: FollowerRole | null
}

type Services = Pick<RemoteAlignmentOptions, 'environment' | 'tasks'> & { readonly pointGuard: PointGuard }

export class RemoteReplica {
  readonly #host: Host
  readonly #services: Services
  #target: RemoteTargetState
  /** The current role's background work that brings the local log in line with the objects; null until the role needs any. */
  #alignment: RemoteAlignment | null = null

  constructor(host: Host, target: RemoteTargetState, services: Services) {
    this.#host = host
    this.#target = target
    this.#services = services
  }

  /** The remote log as the applied metadata describes it. */
  get remoteLog(): RemoteLog {
    return this.#target.remoteLog
  }

  /** Whether the replica is loading its log from the store in order to lead. */
  get isPreparing(): boolean {
    return this.#alignment?.isPreparing === true
  }

  /** Why the last attempt of that load failed; null if it did not. */
  get problem(): string | null {
    return this.#alignment?.preparationProblem ?? null
  }

  /** The offset below which the objects can stand in for the local records, so that those may be deleted; 0 without a role or objects. */
  get localDeletableBelow(): Offset {
    const { key, log, leader, follower } = this.#host
    const role = leader ?? follower
    if (role === null || log.remoteRange === null) return 0
    const tiered = {
      firstReadableOffset: log.firstReadableOffset,
      highWatermark: role.highWatermark,
      objectsEndOffset: log.remoteRange.endOffset,
      untrustedRanges: untrustedRanges(this.remoteLog.damage),
      // A follower's records may differ from those in the objects until the leader has confirmed that its log matches.
      mayDiverge:
        follower !== null && (!follower.stateMachine.matchesLeader || follower.stateMachine.isTruncating),
    }
    return localDeletableBelow(tiered, this.#services.pointGuard.limitsOf(key))
  }

  /** Deletes the whole segments below both the offset and `localDeletableBelow`. Their records stay readable in the store. */
  async deleteLocalBefore(offset: Offset): Promise<void> {
    const { log } = this.#host
    const limit = Math.min(offset, this.localDeletableBelow)
    if (limit <= log.localLogStartOffset) return
    await this.#useAlignment().changeLog(() => log.deleteUploadedBefore(limit))
  }

  update(target: RemoteTargetState): void {
    this.#target = target
    // The range is null if there are no objects, or if a restore downloads them to the replicas instead of serving reads from them.
    this.#host.log.setRemoteRange(rangeInPlace(target.remoteLog))
  }

  /** Resolves to whether the replica can lead now. If not, its log is loaded from the store, and `onPrepared` is called then. */
  prepareToLead(): Promise<boolean> {
    return this.#useAlignment().prepareToLead()
  }

  /** Loads the leader epochs that the log lacks. On a leader, it also deletes the local records below the start of the objects. */
  alignWithObjects(): void {
    const { leader, follower } = this.#host
    if (leader === null && follower === null) return
    const alignment = this.#useAlignment()
    alignment.loadMissingEpochs()
    // Followers take the log start offset from the leader, as they do without objects.
    if (leader !== null)
      alignment.trimTo(() => trimmableBelow(this.remoteLog.range.startOffset, leader.highWatermark))
  }

  /**
   * For a follower whose fetch offset the leader has only in the object store. The follower then empties its log, and starts again at the
   * end of an object. The loader reads from the store the state that the log needs there.
   */
  createStartLoader(): LocalStartLoader {
    return new LocalStartLoader(this.#workOptions())
  }

  /** Stops the background work of the role that ends. A returned promise resolves once that work no longer changes the log. */
  endRole(): Promise<void> | undefined {
    const stopped = this.#alignment?.stop()
    this.#alignment = null
    return stopped
  }

  #useAlignment(): RemoteAlignment {
    this.#alignment ??= new RemoteAlignment(this.#workOptions())
    return this.#alignment
  }

  #workOptions(): RemoteAlignmentOptions {
    return {
      environment: this.#services.environment,
      tasks: this.#services.tasks,
      log: this.#host.log,
      remoteLog: () => this.remoteLog,
      history: () => this.#target.history(),
      onPrepared: () => this.#target.onPrepared(),
    }
  }
}
