import { VltavaError } from '../../model/errors.ts'
import { MEMBERS_PER_GROUP_MAX } from '../../model/limits.ts'

/** The error for one more member of a group that has `members`; null if there is space. `membersMax` is the setting's value. */
export function groupFullError(
  groupId: string,
  members: number,
  setting: {
    readonly name: 'group.max.size' | 'group.consumer.max.size' | 'group.share.max.size'
    readonly membersMax: number
  },
): VltavaError | null {
  const membersMax = Math.min(setting.membersMax, MEMBERS_PER_GROUP_MAX)
  if (members < membersMax) return null
  const remedy =
    membersMax < MEMBERS_PER_GROUP_MAX
      ? `Stop a member, or raise the brokers' ${setting.name}.`
      : 'Divide its topics among several groups.'
  const detail = `Group ${groupId} is full: it may have ${membersMax} ${membersMax === 1 ? 'member' : 'members'}. ${remedy}`
  return new VltavaError('GROUP_MAX_SIZE_REACHED', detail)
}
