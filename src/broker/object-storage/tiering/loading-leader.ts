// An elected leader whose log ends before the objects in the store must restart its log after them before it serves clients. If some of
// those objects are damaged, it cannot do that, and stays in the state "loading". But only the leader may commit changes of the remote log.
// So this class repairs the objects, perhaps from the local log, or deletes the records that an operator gives up.
import { AssertionError } from '../../../base/assert.ts'
import type { TaskRun } from '../../../base/async/task-monitor.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../../model/ids.ts'
import type { Partition } from '../../partition/partition.ts'
import { replicaBounds } from '../../partition/replica-read.ts'
import type { ElectedLeader } from '../damage/record-copies.ts'
import { RemoteLogRepair } from './remote-log-repair.ts'
import { RemoteLogWriter } from './remote-log-writer.ts'
import type { TieredLeaderServices } from './tiered-leader.ts'

export class LoadingLeader {
  readonly role: ElectedLeader
  readonly #services: TieredLeaderServices
  /** Commits changes of the remote log through the controller. */
  readonly #writer: RemoteLogWriter
  /** Uploads the records of damaged objects again. */
  readonly #repair: RemoteLogRepair
  #isRepairing = false

  constructor(partition: Partition, leaderEpoch: LeaderEpoch, services: TieredLeaderServices) {
    this.role = loadingRole(partition, leaderEpoch)
    this.#services = services
    this.#writer = new RemoteLogWriter(partition, this.role, services)
    this.#repair = new RemoteLogRepair(this.role, this.#writer, services)
  }

  get hasWork(): boolean {
    return !this.role.hasEnded && !this.#isRepairing && !this.#writer.isStale && this.#repair.isDue
  }

  /** Takes one step of the repair, and logs its failure. Rejects only after a bug. */
  async step(run: TaskRun): Promise<void> {
    const { topicId, partition } = this.role
    this.#isRepairing = true
    try {
      await this.#repair.step()
    } catch (error) {
      if (error instanceof AssertionError) throw error
      if (this.role.hasEnded) return
      run.recordFailure(error)
      this.#services.warnings.warn('remote-repair-failed', { topicId, partition, error })
    } finally {
      this.#isRepairing = false
    }
  }

  /** Gives up the records below the offset, by committing a later start of the remote log. */
  async deleteBefore(offset: Offset): Promise<void> {
    await this.#writer.advanceStart(offset).catch((error: unknown) => {
      const isConflict = error instanceof VltavaError && error.code === 'INVALID_UPDATE_VERSION'
      throw isConflict ? new VltavaError('OFFSET_NOT_AVAILABLE', error.message) : error
    })
  }
}

/**
 * Stands in for the leader role that the partition cannot take yet. It ends when the partition takes a role, changes its epoch or closes.
 */
function loadingRole(hosted: Partition, leaderEpoch: LeaderEpoch): ElectedLeader {
  const { topicId, partition, log } = hosted
  return {
    kind: 'loading',
    topicId,
    partition,
    leaderEpoch,
    log,
    truncations: 0,
    highWatermark: log.remoteRange?.endOffset ?? 0,
    get bounds() {
      return replicaBounds(log, hosted.highWatermark)
    },
    get hasEnded() {
      return hosted.isClosed || !hosted.isWithoutRoleIn(leaderEpoch)
    },
    read: (request) => hosted.read(request),
  }
}
