import type { VNode } from 'preact'
import { printableLine } from '../../src/base/display.ts'
import type { GroupDescription, GroupMember, GroupPartition } from '../../src/client/browser.ts'
import { href } from '../app/route.ts'
import { count, duration } from '../ui/format.ts'
import { Badge, Card } from '../ui/page.tsx'
import { Empty } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { assignmentText } from './group-text.ts'
import { VERDICTS, Verdict } from './verdict.tsx'

/** Members often share a client id, so append the end of the member id, which is random in both protocols. */
function memberName({ instanceId, clientId, memberId }: GroupMember): string {
  return printableLine(instanceId ?? `${clientId} (${memberId.slice(-6)})`)
}

const MEMBER_COLUMNS: readonly Column<GroupMember>[] = [
  {
    title: 'Member',
    sortBy: memberName,
    cell: (member) => (
      <span class="name" title={printableLine(member.memberId)}>
        {memberName(member)}
      </span>
    ),
  },
  {
    title: 'Host',
    sortBy: ({ host }) => host,
    cell: ({ host, rack }) => (rack === null ? host : `${host}, rack ${printableLine(rack)}`),
  },
  {
    title: 'State',
    cell: ({ isConnected }) => (
      <Badge tone={isConnected ? 'good' : 'warn'}>{isConnected ? 'connected' : 'away'}</Badge>
    ),
  },
  {
    title: 'Reads',
    cell: ({ assignment }) => <div class="prose">{assignmentText(assignment) || 'No partition'}</div>,
  },
]

export function Members({ members }: Pick<GroupDescription, 'members'>): VNode {
  return (
    <Card title="Members">
      {members.length === 0 ? (
        <Empty title="No consumer is running">
          Start one with this group, and it goes on from the positions above.
        </Empty>
      ) : (
        <Table
          label="Members"
          prefix="members-"
          columns={MEMBER_COLUMNS}
          rows={members}
          keyOf={({ memberId }) => memberId}
        />
      )}
    </Card>
  )
}

const partitionColumns = (readable: readonly string[]): Column<GroupPartition>[] => [
  {
    title: 'Topic',
    sortBy: ({ topic }) => topic,
    cell: ({ topic }) => (
      <a class="name" href={href(['topics', topic])}>
        {topic}
      </a>
    ),
  },
  { title: 'Partition', isNumber: true, cell: ({ partition }) => partition },
  { title: 'Lag', isNumber: true, sortBy: ({ lag }) => lag ?? -1, cell: ({ lag }) => count(lag) },
  {
    title: 'Lag in time',
    isNumber: true,
    sortBy: ({ lagSeconds }) => lagSeconds ?? -1,
    cell: ({ lagSeconds }) => duration(lagSeconds && lagSeconds * 1_000),
  },
  { title: 'Position', isNumber: true, cell: (row) => committedOffsetCell(row, readable) },
  { title: 'End', isNumber: true, cell: ({ highWatermark }) => highWatermark ?? '–' },
  {
    title: 'Verdict',
    sortBy: ({ verdict }) => VERDICTS[verdict].rank,
    cell: ({ verdict, reason, isFormerTopic, blockedBy }) => (
      <>
        <Verdict verdict={verdict} />{' '}
        {blockedBy !== null && !isFormerTopic ? (
          <small>waiting for a transaction</small>
        ) : (
          (verdict === 'stalled' || isFormerTopic) && <small>{reason}</small>
        )}
      </>
    ),
  },
]

function committedOffsetCell(
  { topic, partition, position, lag }: GroupPartition,
  readable: readonly string[],
): VNode | string {
  if (position === null || !lag || !readable.includes(topic)) return String(position ?? '–')
  const query = { from: 'offset', offset: String(position), partition: String(partition) }
  return (
    <a href={href(['topics', topic, 'records'], query)} title="Show the waiting records">
      {position}
    </a>
  )
}

export function Partitions(props: {
  readonly description: GroupDescription
  readonly readable: readonly string[]
  /** null if the user may not reset offsets. */
  readonly onReset: ((partition: GroupPartition) => void) | null
}): VNode {
  const { readable, onReset } = props
  const { members, partitions } = props.description
  const names = new Map<string | null, string>(members.map((member) => [member.memberId, memberName(member)]))
  const columns = partitionColumns(readable)
  if (members.length > 0)
    columns.push({ title: 'Member', cell: ({ memberId }) => names.get(memberId) ?? '–' })
  else if (onReset !== null)
    columns.push({
      title: 'Action',
      cell: (row) =>
        readable.includes(row.topic) && (
          <button
            type="button"
            class="small"
            aria-label={`Reset ${row.topic} ${row.partition}`}
            onClick={() => onReset(row)}
          >
            Reset…
          </button>
        ),
    })
  return (
    <Card title="Partitions">
      {partitions.length === 0 ? (
        <Empty title="No positions to show">They appear when a member reads a topic that you may see.</Empty>
      ) : (
        <Table
          label="Partitions"
          columns={columns}
          rows={partitions}
          keyOf={({ topic, partition }) => `${topic}/${partition}`}
        />
      )}
    </Card>
  )
}
