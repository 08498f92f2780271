// The controller quorum: who votes, how far each member is, and why the others have no vote.
import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import type { NodeId, QuorumDescription, QuorumMember } from '../../src/client/browser.ts'
import { NON_VOTER_REASONS } from '../../src/model/quorum-texts.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'
import { count } from '../ui/format.ts'
import { Loaded } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'

interface Row {
  readonly nodeId: NodeId
  readonly vote: string
  readonly directoryId: string | null
  /** In metadata offsets; null for a node that has not responded. */
  readonly lag: number | null
}

const COLUMNS: readonly Column<Row>[] = [
  { title: 'Controller', cell: ({ nodeId }) => String(nodeId) },
  { title: 'Vote', cell: ({ vote }) => vote },
  { title: 'Directory', cell: ({ directoryId }) => directoryId ?? '' },
  { title: 'Lag', isNumber: true, cell: ({ lag }) => count(lag) },
]

export function Controllers({ standbyIds }: { readonly standbyIds: readonly NodeId[] }): VNode {
  const { admin } = useClient()
  const polled = usePoll(useCallback(() => admin.quorum.describe(SHORT_TIMEOUT), [admin]))
  const keyOf = ({ nodeId, directoryId }: Row): string => `${nodeId} ${directoryId}`
  return (
    <Loaded polled={polled}>
      {(quorum) => (
        <Table label="Controllers" columns={COLUMNS} rows={rowsOf(quorum, standbyIds)} keyOf={keyOf} />
      )}
    </Loaded>
  )
}

function rowsOf(
  { leaderId, committedOffset, members, nonVoters }: QuorumDescription,
  standbyIds: readonly NodeId[],
): readonly Row[] {
  const noVote = (id: NodeId): string => {
    if (standbyIds.includes(id)) return 'None: it is a standby'
    const state = nonVoters?.find(({ nodeId }) => nodeId === id)?.state
    return state === undefined ? 'None' : `None: ${NON_VOTER_REASONS[state]}`
  }
  const voteOf = ({ nodeId, isVoter, isCaughtUp }: QuorumMember): string => {
    if (!isVoter) return noVote(nodeId)
    if (nodeId === leaderId) return 'Active controller'
    return isCaughtUp ? 'Voter' : 'Voter, silent or behind'
  }
  const absent = (nonVoters ?? []).filter(({ nodeId }) => !members.some((one) => one.nodeId === nodeId))
  return [
    ...members.map((member) => ({
      ...member,
      vote: voteOf(member),
      lag: member.silentMs === null ? null : Math.max(0, committedOffset - member.endOffset),
    })),
    ...absent.map(({ nodeId }) => ({ nodeId, vote: noVote(nodeId), directoryId: null, lag: null })),
  ]
}
