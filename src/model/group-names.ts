// The names, kinds and states of consumer groups, and the rules for a group's name.
import { VltavaError } from './errors.ts'
import type { TopicName } from './ids.ts'
import { GROUP_NAME_MAX_CHARACTERS } from './limits.ts'

/** The internal topic that stores group state and committed offsets. */
export const OFFSETS_TOPIC: TopicName = '__consumer_offsets'

export const ASSIGNORS = ['uniform', 'range'] as const
export type AssignorName = (typeof ASSIGNORS)[number]

/** `consumer`: the coordinator assigns partitions (KIP-848). `classic`: the group leader does. */
export const GROUP_KINDS = ['consumer', 'classic'] as const
export type GroupKind = (typeof GROUP_KINDS)[number]

/** `reconciling`: a partition is being moved to another member. */
export const GROUP_STATES = ['empty', 'reconciling', 'stable'] as const
export type GroupState = (typeof GROUP_STATES)[number]

/** Valid group and member ids. Lone surrogates are excluded, because they do not round-trip through UTF-8. */
export const GROUP_NAME_PATTERN = {
  regex: /^[^\p{Cc}\p{Cs}]+$/u,
  meaning: `1 to ${GROUP_NAME_MAX_CHARACTERS} characters without control characters`,
} as const

export const PROGRESS_GROUP_PREFIX = 'vltava-replay.'

/** Whether a group only stores the progress of dead-letter replays. Its lag is not that of a consumer. */
export function isProgressGroup(group: string): boolean {
  return group.startsWith(PROGRESS_GROUP_PREFIX)
}

export function checkGroupId(groupId: string): string {
  if (groupId.length <= GROUP_NAME_MAX_CHARACTERS && GROUP_NAME_PATTERN.regex.test(groupId)) return groupId
  const shown = JSON.stringify(groupId.length > 60 ? `${groupId.slice(0, 60)}...` : groupId)
  throw new VltavaError('INVALID_GROUP_ID', `A group name has ${GROUP_NAME_PATTERN.meaning}, got ${shown}.`)
}
