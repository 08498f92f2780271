import type { VNode } from 'preact'
import { printableLine } from '../../src/base/display.ts'
import { describePauseReason } from '../../src/client/admin/queues/queue-description.ts'
import { describeHold, hasJobControls, jobControlTexts } from '../../src/client/admin/queues/queue-text.ts'
import type { QueueDescription, QueueMember, QueuePartition, QueueTopic } from '../../src/client/browser.ts'
import { partitionName } from '../../src/model/ids.ts'
import { useIsAllowed } from '../app/permissions.ts'
import { href } from '../app/route.ts'
import { count, duration } from '../ui/format.ts'
import { Badge, Card } from '../ui/page.tsx'
import { Empty } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { STATES, type State } from './queue-states.ts'

export type PartitionRow = QueuePartition & Pick<QueueTopic, 'topic' | 'policy'>

export function partitionRows({ topics }: QueueDescription): readonly PartitionRow[] {
  return topics.flatMap(({ topic, policy, partitions }) =>
    partitions.map((one) => ({ ...one, topic, policy })),
  )
}

function countColumns<Row extends Partial<Record<State, number | null>>>(states: number): Column<Row>[] {
  return STATES.slice(0, states).map(([state, title]) => ({
    title,
    isNumber: true,
    sortBy: (row) => row[state] ?? -1,
    cell: (row) => count(row[state] ?? null),
  }))
}

const TOPIC_COLUMNS: readonly Column<QueueTopic>[] = [
  {
    title: 'Topic',
    cell: ({ topic, retryOf }) => (
      <>
        <a class="name" href={href(['topics', topic])}>
          {topic}
        </a>{' '}
        {retryOf !== null && <Badge tone="plain">replayed letters</Badge>}
      </>
    ),
  },
  ...countColumns<QueueTopic>(3),
  {
    title: 'Delayed',
    isNumber: true,
    cell: ({ topic, delayed }) => countLink(delayed, [topic, 'timers'], `Timers of ${topic}`),
  },
  {
    title: 'Dead',
    isNumber: true,
    cell: ({ topic, dead, policy }) =>
      countLink(dead, [policy.deadLetterTopic!, 'dead-letters'], `Dead letters of ${topic}`),
  },
]

function countLink(value: number | null, path: readonly string[], title: string): VNode | string {
  if (!value) return count(value)
  return (
    <a href={href(['topics', ...path])} title={title}>
      {count(value)}
    </a>
  )
}

export function Topics({ topics }: Pick<QueueDescription, 'topics'>): VNode {
  return (
    <Card title="Topics">
      <Table
        label="Topics"
        prefix="topics-"
        columns={TOPIC_COLUMNS}
        rows={topics}
        keyOf={({ topic }) => topic}
      />
    </Card>
  )
}

function backoffText({ policy: { backoffMs, backoffMaxMs } }: QueueTopic): string {
  if (backoffMs === 0) return 'none'
  return duration(backoffMs) + (backoffMaxMs > backoffMs ? ` to ${duration(backoffMaxMs)}` : '')
}

function DeadLetterLink({ topic }: { readonly topic: string }): VNode {
  const may = useIsAllowed('topic', topic)
  if (!may('read')) return <span class="name">{topic}</span>
  return (
    <a class="name" href={href(['topics', topic, 'dead-letters'])}>
      {topic}
    </a>
  )
}

const POLICY_COLUMNS: readonly Column<QueueTopic>[] = [
  { title: 'Topic', cell: ({ topic }) => <span class="name">{topic}</span> },
  { title: 'Attempts', isNumber: true, cell: ({ policy }) => policy.deliveryCountLimit },
  { title: 'Backoff', cell: backoffText },
  { title: 'Lock', cell: ({ policy }) => duration(policy.lockDurationMs) },
  { title: 'Isolation', cell: ({ policy }) => policy.isolation },
  {
    title: 'Dead letters',
    cell: ({ policy: { deadLetterTopic } }) =>
      deadLetterTopic === null ? 'discarded' : <DeadLetterLink topic={deadLetterTopic} />,
  },
]

const CONTROL_COLUMNS: readonly Column<QueueTopic>[] = [
  { title: 'Order', cell: ({ policy }) => jobControlTexts(policy).order },
  { title: 'Concurrency', cell: ({ policy }) => jobControlTexts(policy).concurrency },
  { title: 'Rate', cell: ({ policy }) => jobControlTexts(policy).rate },
  { title: 'Jitter', cell: ({ policy }) => jobControlTexts(policy).jitter },
]

export function Policies({ topics, isPinned }: QueueDescription): VNode {
  const hasControls = topics.some(({ policy }) => hasJobControls(policy))
  const note = isPinned
    ? 'Pinned: workers cannot change it.'
    : 'The options of workers override the configs, except for order and limits.'
  return (
    <Card title="Policy" actions={<small>{note}</small>}>
      <Table
        label="Policy"
        prefix="policy-"
        columns={hasControls ? [...POLICY_COLUMNS, ...CONTROL_COLUMNS] : POLICY_COLUMNS}
        rows={topics}
        keyOf={({ topic }) => topic}
      />
    </Card>
  )
}

function partitionState({
  pauseReason,
  policy,
  deadLetterError,
  blockedReason,
  hold,
  waiting,
}: PartitionRow): VNode {
  const reason = deadLetterError ?? blockedReason ?? (pauseReason && describePauseReason(pauseReason, policy))
  if (reason === null && policy.isPaused) return <Badge tone="warn">paused</Badge>
  if (reason === null && hold !== undefined)
    return (
      <div class="prose">
        <Badge tone={hold.isLookaheadFull ? 'warn' : 'plain'}>held</Badge> {describeHold(hold)}
      </div>
    )
  if (reason === null)
    return <Badge tone={waiting === null ? 'plain' : 'good'}>{waiting === null ? 'unknown' : 'ok'}</Badge>
  const label = deadLetterError === null ? 'blocked' : 'dead letters stuck'
  return (
    <div class="prose">
      <Badge tone={deadLetterError === null ? 'warn' : 'bad'}>
        {pauseReason === null ? label : 'at a limit'}
      </Badge>{' '}
      {printableLine(reason)}
    </div>
  )
}

const PARTITION_COLUMNS: readonly Column<PartitionRow>[] = [
  {
    title: 'Partition',
    sortBy: partitionName,
    cell: (row) => <span class="name">{partitionName(row)}</span>,
  },
  ...countColumns<PartitionRow>(3),
  { title: 'Oldest unfinished', isNumber: true, cell: (row) => row.oldestUnfinishedOffset ?? count(null) },
  {
    title: 'State',
    sortBy: (row) => row.deadLetterError ?? row.pauseReason ?? row.blockedReason ?? row.hold?.reason ?? '~',
    cell: partitionState,
  },
]

export function Partitions({ partitions }: { readonly partitions: readonly PartitionRow[] }): VNode {
  return (
    <Card title="Partitions">
      <Table label="Partitions" columns={PARTITION_COLUMNS} rows={partitions} keyOf={partitionName} />
    </Card>
  )
}

/** Members often share a client id, so append the end of the member id. */
export const memberName = ({ clientId, memberId }: Pick<QueueMember, 'clientId' | 'memberId'>): string =>
  printableLine(`${clientId} (${memberId.slice(-6)})`)

const MEMBER_COLUMNS: readonly Column<QueueMember>[] = [
  { title: 'Member', sortBy: memberName, cell: (member) => <span class="name">{memberName(member)}</span> },
  { title: 'Host', sortBy: ({ host }) => host, cell: ({ host }) => host },
  { title: 'Reads', cell: ({ topics }) => <div class="prose">{printableLine(topics.join(', '))}</div> },
]

export function Members({ members }: Pick<QueueDescription, 'members'>): VNode {
  return (
    <Card title="Members">
      {members.length === 0 ? (
        <Empty title="No worker is running">The records wait until one starts.</Empty>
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
