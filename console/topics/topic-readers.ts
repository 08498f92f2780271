import { type GroupLag, type QueueLag, useGroupLags } from '../app/group-lags.ts'
import { useIsPartlyHidden } from '../app/permissions.ts'
import type { Polled } from '../app/poll.ts'

export interface TopicReaders {
  /** Each with its lag on this topic alone. */
  readonly groups: readonly GroupLag[]
  readonly queues: readonly QueueLag[]
  /** Why there may be others; null if the lists are complete. */
  readonly gap: string | null
}

/** Polls the groups and the queues that read a topic. */
export function useTopicReaders(topic: string): Polled<TopicReaders> {
  const polled = useGroupLags({ withQueues: true })
  const hidden = useIsPartlyHidden('group') ? 'ACLs may hide groups and queues from you.' : null
  const { value: lags } = polled
  const value = lags && {
    groups: lags.groups.flatMap((group) =>
      group.topics.filter((one) => one.topic === topic).map((lag) => ({ ...group, ...lag })),
    ),
    queues: lags.queues.filter((one) => one.topic === topic),
    gap: lags.isPartial ? 'Some groups or queues could not be measured.' : hidden,
  }
  return { ...polled, value }
}
