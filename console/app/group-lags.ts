import { useCallback } from 'preact/hooks'
import type { Client, GroupListing, GroupVerdict } from '../../src/client/browser.ts'
import { largestLag, sumOfLags } from '../../src/model/group-lag.ts'
import { isProgressGroup } from '../../src/model/group-names.ts'
import { useClient } from './client.ts'
import { type Polled, pollIntervalMs, usePoll } from './poll.ts'

interface Lag {
  readonly lag: number | null
  readonly lagMs: number | null
}

export interface GroupLag extends GroupListing, Lag {
  readonly verdict: GroupVerdict
  /** Whether an open transaction stalls the group. */
  readonly isBlocked: boolean
  readonly topics: readonly (Lag & { readonly topic: string })[]
}

export interface GroupLags {
  /** Sorted by name. */
  readonly groups: readonly GroupLag[]
  /** True if groups may be missing: a broker did not respond, or has too many committed offsets to measure. */
  readonly isPartial: boolean
  readonly offsetCount: number
}

/** Polls the lag of all consumer groups, with one request per broker. The groups that store replay's progress are left out. */
export function useGroupLags(): Polled<GroupLags> {
  const client = useClient()
  return usePoll(
    useCallback(() => loadLags(client), [client]),
    ({ offsetCount, groups }) => pollIntervalMs(offsetCount + 5 * groups.length),
  )
}

async function loadLags(client: Client): Promise<GroupLags> {
  const brokers = await client.admin.surveys.lags()
  // Deduplicate: two brokers may report the same group while its coordinator changes.
  const groups = new Map<string, GroupLag>()
  for (const { groupId: group, ...row } of brokers.flatMap(({ answer }) => answer?.groups ?? [])) {
    if (isProgressGroup(group)) continue
    const lags = row.topics.length === 0 ? [{ lag: null, lagMs: null }] : row.topics
    groups.set(group, {
      group,
      ...row,
      isBlocked: row.topics.some(({ stalledBy }) => stalledBy !== null),
      lag: sumOfLags(lags.map(({ lag }) => lag)),
      lagMs: largestLag(lags.map(({ lagMs }) => lagMs)),
    })
  }
  return {
    groups: [...groups.values()].sort((a, b) => (a.group < b.group ? -1 : 1)),
    isPartial: brokers.some(({ answer, fenced }) => answer?.isTruncated ?? !fenced),
    offsetCount: brokers.reduce((sum, { answer }) => sum + (answer?.positions ?? 0), 0),
  }
}
