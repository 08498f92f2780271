/** The way to the members on one connection. Each protocol brings its own. */
export interface MemberLink {
  /** Asks the member for a heartbeat. Kafka's protocol cannot. */
  notify?(groupId: string, memberId: string): void
  /** Calls back when the members can no longer be reached, at once if that is so already. @returns removes the callback */
  onClose(callback: () => void): () => void
}

interface Attachment {
  readonly groupId: string
  readonly memberId: string
  readonly link: MemberLink
  readonly unsubscribe: () => void
}

/** Ids hold no control characters. */
export function memberKey(groupId: string, memberId: string): string {
  return `${groupId}\n${memberId}`
}

/** The link of each member's last heartbeat. The end of an earlier link means nothing. */
export class MemberLinks {
  readonly #attachments = new Map<string, Attachment>()
  readonly #onClosed: (groupId: string, memberId: string) => void

  constructor(onClosed: (groupId: string, memberId: string) => void) {
    this.#onClosed = onClosed
  }

  attach(groupId: string, memberId: string, link: MemberLink): void {
    const key = memberKey(groupId, memberId)
    const before = this.#attachments.get(key)
    if (before?.link === link) return
    before?.unsubscribe()
    const unsubscribe = link.onClose(() => this.#onClosed(groupId, memberId))
    this.#attachments.set(key, { groupId, memberId, link, unsubscribe })
  }

  notify(groupId: string, memberId: string): void {
    this.#attachments.get(memberKey(groupId, memberId))?.link.notify?.(groupId, memberId)
  }

  detach(groupId: string, memberId: string): void {
    const key = memberKey(groupId, memberId)
    this.#attachments.get(key)?.unsubscribe()
    this.#attachments.delete(key)
  }

  /** Sends all members to look for the next coordinator. */
  detachAll(): void {
    for (const { groupId, memberId, link, unsubscribe } of this.#attachments.values()) {
      unsubscribe()
      link.notify?.(groupId, memberId)
    }
    this.#attachments.clear()
  }
}
