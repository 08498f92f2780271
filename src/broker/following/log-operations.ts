// Collects the writes and truncations that one fetch response starts in the logs of its partitions, so that ReplicaFetcher knows when
// each partition can fetch again.
import type { FetchResponse } from '../../core/replication/partition-follower.ts'
import type { PartitionKey } from '../../model/ids.ts'
import type { FollowerRole, LeaderBatches } from '../partition/follower-role.ts'
import { WriteWatcher } from '../partition/write-watcher.ts'
import type { FetchState } from './fetch-state.ts'

/** A log operation, such as a write, and the partitions that wait for it. */
export interface LogOperation {
  readonly done: Promise<void>
  readonly partitions: {
    readonly key: PartitionKey
    readonly role: FollowerRole
    /** The role's count of truncated records before the operation. The fetcher adds the increase to the metrics. */
    readonly truncatedBefore: number
  }[]
}

/** Applies the responses of several partitions together, so that their appends can share a write. */
export class LogOperations {
  readonly started: LogOperation[] = []
  readonly #writes = new WriteWatcher()

  /** Returns whether the partition must wait for an operation. */
  apply(key: PartitionKey, { role, request }: FetchState, response: FetchResponse<LeaderBatches>): boolean {
    const truncatedBefore = role.logChanges.truncatedRecords
    const done = role.handleResponse(request, response, this.#writes)
    if (done === null) return false
    if (this.started.at(-1)?.done !== done) this.started.push({ done, partitions: [] })
    this.started.at(-1)!.partitions.push({ key, role, truncatedBefore })
    return true
  }
}
