import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { QueueAdmin, QueueDescription, QueueListing } from '../../src/client/browser.ts'
import { SHORT_TIMEOUT } from '../app/client.ts'
import { useIsPartlyHidden } from '../app/permissions.ts'
import { usePoll } from '../app/poll.ts'
import { href, useRoute } from '../app/route.ts'
import { Command } from '../ui/copy.tsx'
import { count } from '../ui/format.ts'
import { HiddenNote } from '../ui/hidden-note.tsx'
import { Badge, Page } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, SearchBox, Table, useSearch } from '../ui/table.tsx'
import { QueuePage } from './queue-page.tsx'
import { STATES, totalOf } from './queue-states.ts'
import { QUEUE_POLL_MS, useQueueAdmin } from './use-queue-admin.ts'

/** Each count takes several requests. */
const COUNTED_QUEUES_MAX = 25

interface Row extends QueueListing {
  readonly description: QueueDescription | undefined
}

const COLUMNS: readonly Column<Row>[] = [
  {
    title: 'Queue',
    sortBy: ({ queue }) => queue,
    cell: ({ queue, isPaused, description }) => (
      <>
        <a class="name" href={href(['queues', queue])}>
          {printableLine(queue)}
        </a>{' '}
        {isPaused && <Badge tone="warn">paused</Badge>} {description && <Problem {...description} />}
      </>
    ),
  },
  ...STATES.map(
    ([state, title]): Column<Row> => ({
      title,
      isNumber: true,
      sortBy: ({ description }) => totalOf(description, state) ?? -1,
      cell: ({ description }) => count(totalOf(description, state)),
    }),
  ),
  {
    title: 'Members',
    isNumber: true,
    sortBy: ({ members }) => members,
    cell: ({ members }) => count(members),
  },
]

function Problem({ topics, conflicts, isPinned }: QueueDescription): VNode | null {
  const partitions = topics.flatMap((topic) => topic.partitions)
  if (partitions.some((one) => one.deadLetterError !== null))
    return <Badge tone="bad">dead letters stuck</Badge>
  if (partitions.some((one) => one.blockedReason !== undefined)) return <Badge tone="warn">blocked</Badge>
  if (partitions.some((one) => one.pauseReason !== null)) return <Badge tone="warn">at a limit</Badge>
  return conflicts && !isPinned ? <Badge tone="warn">workers disagree</Badge> : null
}

export function QueuesView(): VNode {
  const [, queue] = useRoute().path
  return queue === undefined ? <AllQueues /> : <QueuePage key={queue} queue={queue} />
}

function AllQueues(): VNode {
  const admin = useQueueAdmin()
  const polled = usePoll(
    useCallback(() => admin.list(SHORT_TIMEOUT), [admin]),
    QUEUE_POLL_MS,
  )
  return (
    <Page title="Queues" actions={<SearchBox label="Search by queue" />}>
      <Loaded polled={polled}>{(queues) => <QueueTable queues={queues} />}</Loaded>
      <HiddenNote resource="group" noun="queues" />
    </Page>
  )
}

/** A queue that cannot be described has no counts here. Its page shows the error. */
async function describeAll(
  admin: QueueAdmin,
  names: readonly string[],
): Promise<readonly QueueDescription[]> {
  const results = await Promise.allSettled(names.map((name) => admin.describe(name, SHORT_TIMEOUT)))
  return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
}

function QueueTable({ queues }: { readonly queues: readonly QueueListing[] }): VNode {
  const admin = useQueueAdmin()
  const isPartlyHidden = useIsPartlyHidden('group')
  const matches = useSearch()
  const found = queues.filter(({ queue }) => matches(queue))
  // As JSON, so that an equal list does not restart the poll.
  const counted = JSON.stringify(found.slice(0, COUNTED_QUEUES_MAX).map(({ queue }) => queue))
  const { value } = usePoll(
    useCallback(() => describeAll(admin, JSON.parse(counted) as string[]), [admin, counted]),
    ({ length }) => QUEUE_POLL_MS + 500 * length,
  )
  if (queues.length === 0)
    return (
      <Empty title={isPartlyHidden ? 'No queues that you may see' : 'No queues yet'}>
        A queue appears when its first worker starts.
        <Command text="vltava consume TOPIC --queue NAME" />
      </Empty>
    )
  if (found.length === 0) return <Empty title="No queue matches">Try a shorter part of its name.</Empty>
  const rows = found.map((one) => ({ ...one, description: value?.find(({ queue }) => queue === one.queue) }))
  return (
    <>
      <Table label="Queues" columns={COLUMNS} rows={rows} keyOf={({ queue }) => queue} />
      {found.length > COUNTED_QUEUES_MAX && (
        <small>Only the first {COUNTED_QUEUES_MAX} by name are counted. Search to count the others.</small>
      )}
    </>
  )
}
