// The coordinator's two memory budgets. They only reject growth: stored groups always load, members are never evicted, and
// overwriting an offset succeeds unless its metadata grows a lot.

import { RateLimitedLog } from '../../base/rate-limited-log.ts'
import type { Group } from '../../groups/group.ts'
import { VltavaError } from '../../model/errors.ts'
import { budgetBytes, type MemoryBudgetName, type MemoryUse } from '../../model/memory-budgets.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'

/**
 * Existing groups may add offsets up to this multiple of the budget, so that they can consume new partitions even after abandoned
 * or failed-over groups have used it up.
 */
const EXISTING_GROUPS_FACTOR = 2

interface GroupUsage {
  groupBytes: number
  membersBytes: number
  members: number
}

export class GroupMemory {
  readonly #groups: { usedBytes: number; readonly limitBytes: number }
  readonly #members: { usedBytes: number; readonly limitBytes: number }
  readonly #usage = new Map<Group, GroupUsage>()
  readonly #warnings: RateLimitedLog

  constructor(environment: Pick<BrokerEnvironment, 'clock' | 'log' | 'process'>) {
    const { memoryMaxBytes } = environment.process
    this.#groups = { usedBytes: 0, limitBytes: budgetBytes('groups', memoryMaxBytes) }
    this.#members = { usedBytes: 0, limitBytes: budgetBytes('group_members', memoryMaxBytes) }
    this.#warnings = new RateLimitedLog(environment)
  }

  get groups(): MemoryUse {
    return this.#groups
  }

  get members(): MemoryUse {
    return this.#members
  }

  get freeOffsetBytes(): number {
    return EXISTING_GROUPS_FACTOR * this.#groups.limitBytes - this.#groups.usedBytes
  }

  admitGroup(groupId: string): void {
    if (this.#groups.usedBytes < this.#groups.limitBytes) return
    throw this.#exhaustedError(
      'groups',
      `The coordinator cannot create group ${groupId}: its groups and their committed offsets use up the memory budget of ${this.#groups.limitBytes} bytes. Delete unused groups, lower offsets.retention.minutes, or give the brokers more memory.`,
    )
  }

  /** @param isMember evaluated only when the budget is exhausted */
  admitMember(groupId: string, isMember: () => boolean): void {
    if (this.#members.usedBytes < this.#members.limitBytes || isMember()) return
    throw this.#exhaustedError(
      'group_members',
      `The coordinator cannot add a member to group ${groupId}: the members of its groups use up the memory budget of ${this.#members.limitBytes} bytes. Stop other consumers, or give the brokers more memory.`,
    )
  }

  /** @param haveMembersChanged false skips measuring the members, which is too slow for every commit */
  update(group: Group, haveMembersChanged: boolean): void {
    const charge = this.#usage.get(group) ?? { groupBytes: 0, membersBytes: 0, members: 0 }
    if (charge.groupBytes === 0) this.#usage.set(group, charge)
    const { memoryBytes, activeMembership: active } = group
    this.#groups.usedBytes += memoryBytes - charge.groupBytes
    charge.groupBytes = memoryBytes
    if (!haveMembersChanged && active.size === charge.members) return
    const membersBytes = active.memoryBytes
    this.#members.usedBytes += membersBytes - charge.membersBytes
    charge.membersBytes = membersBytes
    charge.members = active.size
  }

  release(group: Group): void {
    const charge = this.#usage.get(group)
    if (charge === undefined) return
    this.#groups.usedBytes -= charge.groupBytes
    this.#members.usedBytes -= charge.membersBytes
    this.#usage.delete(group)
  }

  /** Logs the reason too, because most Kafka responses have no error message field. */
  #exhaustedError(budget: MemoryBudgetName, reason: string): VltavaError {
    this.#warnings.warn('memory-budget-exhausted', { budget, reason }, budget)
    return new VltavaError('GROUP_MAX_SIZE_REACHED', reason)
  }
}
