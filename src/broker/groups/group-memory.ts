// The group coordinator's two memory budgets: one for groups with their committed offsets, and one for their members. They only reject
// growth: stored groups always load, members are never evicted, and overwriting an offset succeeds unless its metadata grows a lot.

import { RateLimitedLog } from '../../base/log.ts'
import type { Group } from '../../core/groups/group.ts'
import { VltavaError } from '../../model/errors.ts'
import { budgetBytes, type MemoryBudgetName, type MemoryUse } from '../../model/memory-budgets.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'

/**
 * Existing groups may add offsets up to this multiple of the budget, so that they can consume new partitions even after abandoned
 * or failed-over groups have used it up.
 */
const EXISTING_GROUPS_BUDGET_FACTOR = 2

interface GroupMemoryUsage {
  groupBytes: number
  membersBytes: number
  memberCount: number
}

export class GroupMemory {
  readonly #groupsBudget: { usedBytes: number; readonly limitBytes: number }
  readonly #membersBudget: { usedBytes: number; readonly limitBytes: number }
  readonly #usage = new Map<Group, GroupMemoryUsage>()
  readonly #warnings: RateLimitedLog

  constructor(environment: BrokerEnvironment) {
    const { memoryMaxBytes } = environment.process
    this.#groupsBudget = { usedBytes: 0, limitBytes: budgetBytes('groups', memoryMaxBytes) }
    this.#membersBudget = { usedBytes: 0, limitBytes: budgetBytes('group_members', memoryMaxBytes) }
    this.#warnings = new RateLimitedLog(environment)
  }

  get groupsMemoryUse(): MemoryUse {
    return this.#groupsBudget
  }

  get membersMemoryUse(): MemoryUse {
    return this.#membersBudget
  }

  get freeBytesForOffsets(): number {
    return EXISTING_GROUPS_BUDGET_FACTOR * this.#groupsBudget.limitBytes - this.#groupsBudget.usedBytes
  }

  admitGroup(groupId: string): void {
    if (this.#groupsBudget.usedBytes < this.#groupsBudget.limitBytes) return
    throw this.#exhaustedError(
      'groups',
      `The coordinator cannot create group ${groupId}: its groups and their committed offsets use up the memory budget of ${this.#groupsBudget.limitBytes} bytes. Delete unused groups, lower offsets.retention.minutes, or give the brokers more memory.`,
    )
  }

  /** Throws if the members' budget is exhausted and the member is new. `isMember` is called only if the budget is exhausted. */
  admitMember(groupId: string, isMember: () => boolean): void {
    if (this.#membersBudget.usedBytes < this.#membersBudget.limitBytes || isMember()) return
    throw this.#exhaustedError(
      'group_members',
      `The coordinator cannot add a member to group ${groupId}: the members of its groups use up the memory budget of ${this.#membersBudget.limitBytes} bytes. Stop other consumers, or give the brokers more memory.`,
    )
  }

  /**
   * Charges the budgets with the group's current size. The members are measured only if they changed, because that is too slow for every
   * commit.
   */
  update(group: Group, haveMembersChanged: boolean): void {
    const usage = this.#usage.get(group) ?? { groupBytes: 0, membersBytes: 0, memberCount: 0 }
    if (usage.groupBytes === 0) this.#usage.set(group, usage)
    const { memoryBytes, anyMembership } = group
    this.#groupsBudget.usedBytes += memoryBytes - usage.groupBytes
    usage.groupBytes = memoryBytes
    if (!haveMembersChanged && anyMembership.size === usage.memberCount) return
    const membersBytes = anyMembership.memoryBytes
    this.#membersBudget.usedBytes += membersBytes - usage.membersBytes
    usage.membersBytes = membersBytes
    usage.memberCount = anyMembership.size
  }

  release(group: Group): void {
    const usage = this.#usage.get(group)
    if (usage === undefined) return
    this.#groupsBudget.usedBytes -= usage.groupBytes
    this.#membersBudget.usedBytes -= usage.membersBytes
    this.#usage.delete(group)
  }

  /** Logs the reason too, because most Kafka responses have no error message field. */
  #exhaustedError(budget: MemoryBudgetName, reason: string): VltavaError {
    this.#warnings.warn('memory-budget-exhausted', { budget, reason }, budget)
    return new VltavaError('GROUP_MAX_SIZE_REACHED', reason)
  }
}
