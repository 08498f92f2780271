// Serves requests that wait until a group has committed a given offset (ADR 76), for one partition of the offsets topic. It also notifies
// the members, so that they commit as soon as they get there. This file only decides when a wait ends, from state that may not be
// replicated yet. The response is a separate read, which waits for replication.

import { deferred } from '../../base/async/promises.ts'
import type { Timer } from '../../base/clock.ts'
import { groupBy } from '../../base/collections.ts'
import type { Group } from '../../core/groups/group.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import type { AwaitedOffsets, awaitOffsets } from '../../formats/protocol/groups.ts'
import type { PartitionKey } from '../../model/ids.ts'
import type { GroupsContext } from './group-context.ts'
import type { MemberConnection, MemberConnectionTracker } from './member-connection-tracker.ts'

/** The offsets that all waiting requests of a broker may hold, about 10 MB. Further requests do not wait. */
export const AWAITED_OFFSETS_MAX = 50_000
/** A waiting request takes about as much memory as this many of its offsets. */
const REQUEST_COST_IN_OFFSETS = 10

export type OffsetWait = RequestOf<typeof awaitOffsets>
export type WaitingConnection = Pick<MemberConnection, 'onClose'>

interface Waiter {
  readonly request: OffsetWait
  readonly connection: WaitingConnection
  readonly end: () => void
}

interface AwaitedGroup {
  readonly waiters: Set<Waiter>
  /** The latest notification of each member, as JSON, so that it is not repeated. */
  notified: Map<string, string>
  checkTimer: Timer | null
}

export class OffsetWaiters {
  readonly #context: GroupsContext
  readonly #groups: ReadonlyMap<string, Group>
  readonly #connections: MemberConnectionTracker
  readonly #awaited = new Map<string, AwaitedGroup>()

  constructor(
    context: GroupsContext,
    groups: ReadonlyMap<string, Group>,
    connections: MemberConnectionTracker,
  ) {
    this.#context = context
    this.#groups = groups
    this.#connections = connections
  }

  /** Resolves when the request should get its response, for whatever reason. Never rejects. */
  async wait(request: OffsetWait, connection: WaitingConnection): Promise<void> {
    const { environment, waitBudget: budget } = this.#context
    const { groupId, topicId, offsets, maxWaitMs } = request
    // A connection has one wait for each group and topic, so a new request ends the previous one.
    for (const earlier of this.#awaited.get(groupId)?.waiters ?? [])
      if (earlier.connection === connection && earlier.request.topicId === topicId) earlier.end()
    const cost = REQUEST_COST_IN_OFFSETS + offsets.length
    if (maxWaitMs === 0 || cost > budget.freeOffsets || this.#isOver(request)) return

    const awaited: AwaitedGroup = this.#awaited.get(groupId) ?? {
      waiters: new Set(),
      notified: new Map(),
      checkTimer: null,
    }
    const ended = deferred<void>()
    const waiter: Waiter = { request, connection, end: () => ended.resolve() }
    const timer = environment.clock.setTimer(maxWaitMs, waiter.end)
    const unsubscribe = connection.onClose(waiter.end)
    budget.freeOffsets -= cost
    awaited.waiters.add(waiter)
    this.#awaited.set(groupId, awaited)
    this.onGroupChanged(groupId)
    await ended.promise

    timer.cancel()
    unsubscribe()
    budget.freeOffsets += cost
    awaited.waiters.delete(waiter)
    if (awaited.waiters.size > 0) return
    awaited.checkTimer?.cancel()
    this.#awaited.delete(groupId)
  }

  /** The changes of one turn of the event loop share a check. */
  onGroupChanged(groupId: string): void {
    const awaited = this.#awaited.get(groupId)
    if (awaited === undefined) return
    awaited.checkTimer ??= this.#context.environment.clock.afterPendingIo(() => {
      awaited.checkTimer = null
      this.#check(groupId, awaited)
    })
  }

  /** A member forgets the awaited offsets with each heartbeat, so it is notified again. */
  onHeartbeat(groupId: string, memberId: string): void {
    this.#awaited.get(groupId)?.notified.delete(memberId)
  }

  stop(): void {
    for (const { waiters } of this.#awaited.values()) for (const { end } of waiters) end()
  }

  /** A wait ends once any of its offsets is committed, or if the topic is gone or the group is a queue (`share`). */
  #isOver({ groupId, topicId, offsets }: OffsetWait): boolean {
    const topic = this.#context.catalog().byId(topicId)
    const group = this.#groups.get(groupId)
    if (topic === null || group?.share) return true
    return offsets.some(({ partition, offset }) => {
      const committed = group?.offsets.get(topic.name, partition)
      return committed?.topicId === topicId && committed.offset >= offset
    })
  }

  /** Ends the waits that are over, and tells each member the lowest offset that is still awaited in each of its partitions. */
  #check(groupId: string, awaited: AwaitedGroup): void {
    const { catalog } = this.#context
    const lowest = new Map<PartitionKey, AwaitedOffsets[number]>()
    for (const { request, end } of awaited.waiters) {
      if (this.#isOver(request)) {
        end()
        continue
      }
      const { name: topic, partitions } = catalog().byId(request.topicId)!
      for (const { partition, offset } of request.offsets) {
        const key = partitions[partition]?.key
        if (key !== undefined && offset < (lowest.get(key)?.offset ?? Number.POSITIVE_INFINITY))
          lowest.set(key, { topic, partition, offset })
      }
    }
    const members = this.#groups.get(groupId)?.members
    const notifiedBefore = awaited.notified
    awaited.notified = new Map()
    // During a rebalance only the next owner needs to know, because the previous one commits when it gives the partition up.
    for (const [memberId, entries] of groupBy([...lowest], ([key]) => members?.targetOwnerOf(key))) {
      if (memberId === undefined) continue
      const offsets = entries.map(([, entry]) => entry)
      const json = JSON.stringify(offsets)
      awaited.notified.set(memberId, json)
      if (json !== notifiedBefore.get(memberId)) this.#connections.notifyAwaited(groupId, memberId, offsets)
    }
  }
}
