import type { AwaitedOffsets } from '../../formats/protocol/groups.ts'

/** A protocol-neutral handle for a member's connection. */
export interface MemberConnection {
  /** Asks the member to heartbeat now. Absent for Kafka clients, whose protocol has no server push. */
  notify?(groupId: string, memberId: string): void
  /** Asks the member to commit as soon as it reaches one of the offsets, for which a client waits. Also absent for Kafka clients. */
  notifyAwaited?(groupId: string, memberId: string, offsets: AwaitedOffsets): void
  /** Calls back at once if the connection is already closed. Returns a function that unsubscribes. */
  onClose(callback: () => void): () => void
}

interface TrackedMember {
  readonly groupId: string
  readonly memberId: string
  readonly connection: MemberConnection
  readonly unsubscribe: () => void
}

/** Ids contain no control characters, so these map keys cannot collide. */
export function memberKey(groupId: string, memberId: string): string {
  return `${groupId}\n${memberId}`
}

/**
 * Lets a group coordinator notify the members of its groups, and learn when one disconnects. It tracks the connection of each member's
 * latest heartbeat, and ignores the close of earlier connections.
 */
export class MemberConnectionTracker {
  readonly #trackedMembers = new Map<string, TrackedMember>()
  readonly #onConnectionClosed: (groupId: string, memberId: string) => void

  constructor(onConnectionClosed: (groupId: string, memberId: string) => void) {
    this.#onConnectionClosed = onConnectionClosed
  }

  attach(groupId: string, memberId: string, connection: MemberConnection): void {
    const key = memberKey(groupId, memberId)
    const before = this.#trackedMembers.get(key)
    if (before?.connection === connection) return
    before?.unsubscribe()
    const unsubscribe = connection.onClose(() => this.#onConnectionClosed(groupId, memberId))
    this.#trackedMembers.set(key, { groupId, memberId, connection, unsubscribe })
  }

  notify(groupId: string, memberId: string): void {
    this.#trackedMembers.get(memberKey(groupId, memberId))?.connection.notify?.(groupId, memberId)
  }

  notifyAwaited(groupId: string, memberId: string, offsets: AwaitedOffsets): void {
    this.#trackedMembers
      .get(memberKey(groupId, memberId))
      ?.connection.notifyAwaited?.(groupId, memberId, offsets)
  }

  detach(groupId: string, memberId: string): void {
    const key = memberKey(groupId, memberId)
    this.#trackedMembers.get(key)?.unsubscribe()
    this.#trackedMembers.delete(key)
  }

  /** Stops tracking all members, and notifies each so that it looks up the new coordinator. */
  detachAll(): void {
    for (const { groupId, memberId, connection, unsubscribe } of this.#trackedMembers.values()) {
      unsubscribe()
      connection.notify?.(groupId, memberId)
    }
    this.#trackedMembers.clear()
  }
}
