// Tracks how far each standby has copied one partition from its leader. A standby is a node, usually in another region, that fetches
// like a follower but is not a replica. It never joins the ISR, so no commit depends on the progress that is kept here.
import type { NodeId, Offset } from '../../model/ids.ts'
import { FollowerProgress, type LeaderLogEnd } from './follower-progress.ts'

export class StandbyProgress {
  /** The standbys that have fetched in this leader epoch. Created lazily, because most clusters have no standby. */
  #standbys: Map<NodeId, FollowerProgress> | null = null

  find(standbyId: NodeId): FollowerProgress | null {
    return this.#standbys?.get(standbyId) ?? null
  }

  add(standbyId: NodeId): FollowerProgress {
    const standby = new FollowerProgress(standbyId, Number.NEGATIVE_INFINITY)
    standby.isObserver = true
    this.#standbys ??= new Map()
    this.#standbys.set(standbyId, standby)
    return standby
  }

  get all(): Iterable<FollowerProgress> {
    return this.#standbys?.values() ?? []
  }

  /** Call before the leader's log grows, so that each standby that has the whole log counts as caught up until now. */
  beforeLeaderAppend(leader: LeaderLogEnd): void {
    if (this.#standbys === null) return
    for (const standby of this.#standbys.values()) standby.beforeLeaderAppend(leader)
  }

  /** Whether the standby has copied the log up to `offset`, and was caught up with the leader within the last `lagMaxMs`. */
  isCurrent(standbyId: NodeId, offset: Offset, leader: LeaderLogEnd, lagMaxMs: number): boolean {
    const standby = this.find(standbyId)
    if (standby === null || standby.isDamaged) return false
    if (offset < standby.logStartOffset || offset > standby.logEndOffset) return false
    return standby.hasBeenCaughtUp(leader, lagMaxMs)
  }
}
