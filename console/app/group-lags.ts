import { useCallback } from 'preact/hooks'
import type { Client, GroupListing, GroupVerdict } from '../../src/client/browser.ts'
import { largestLag, shownVerdict, sumOfLags } from '../../src/model/group-lag.ts'
import { isProgressGroup } from '../../src/model/group-names.ts'
import { useClient } from './client.ts'
import { type Polled, pollIntervalMs, usePoll } from './poll.ts'

interface Lag {
  readonly lag: number | null
  readonly lagMs: number | null
}

export interface GroupLag extends GroupListing, Lag {
  readonly verdict: GroupVerdict | 'unknown'
  /** Whether an open transaction stalls the group. */
  readonly isBlocked: boolean
  readonly topics: readonly (Lag & { readonly topic: string })[]
}

/** One queue in one topic. Its lag is the number of unfinished records. */
export interface QueueLag extends Lag {
  readonly groupId: string
  readonly topic: string
  readonly members: number
}

export interface GroupLags {
  /** Sorted by name; empty without `withQueues`. */
  readonly queues: readonly QueueLag[]
  /** Sorted by name. */
  readonly groups: readonly GroupLag[]
  /** True if groups may be missing: a coordinator is unavailable, or has too many committed offsets to measure. */
  readonly isPartial: boolean
  readonly offsetCount: number
}

/** Polls the lag of all consumer groups, with one request per broker. The groups that store replay's progress are left out. */
export function useGroupLags({ withQueues = false } = {}): Polled<GroupLags> {
  const client = useClient()
  return usePoll(
    useCallback(() => loadLags(client, withQueues), [client, withQueues]),
    ({ offsetCount, groups, queues }) => pollIntervalMs(offsetCount + 5 * groups.length + 20 * queues.length),
  )
}

async function loadLags(client: Client, withQueues: boolean): Promise<GroupLags> {
  const brokers = await client.admin.surveys.lags({ withQueues })
  // Deduplicate: two brokers may report the same group while its coordinator changes.
  const groups = new Map<string, GroupLag>()
  for (const { groupId: group, ...row } of brokers.flatMap(({ answer }) => answer?.groups ?? [])) {
    if (isProgressGroup(group)) continue
    const lags = row.topics.length === 0 || row.hidesTopics ? [{ lag: null, lagMs: null }] : row.topics
    groups.set(group, {
      group,
      ...row,
      verdict: shownVerdict(row),
      isBlocked: row.topics.some(({ stalledBy }) => stalledBy !== null),
      lag: sumOfLags(lags.map(({ lag }) => lag)),
      lagMs: largestLag(lags.map(({ lagMs }) => lagMs)),
    })
  }
  const queues = new Map(
    brokers.flatMap(({ answer }) => answer?.queues ?? []).map((one) => [`${one.topic}/${one.groupId}`, one]),
  )
  return {
    queues: [...queues.values()].sort((a, b) => (a.groupId < b.groupId ? -1 : 1)),
    groups: [...groups.values()].sort((a, b) => (a.group < b.group ? -1 : 1)),
    isPartial: brokers.some(({ answer, fenced }) =>
      answer === null ? !fenced : answer.isTruncated || answer.hasUnavailableGroups === true,
    ),
    offsetCount: brokers.reduce((sum, { answer }) => sum + (answer?.positions ?? 0), 0),
  }
}
