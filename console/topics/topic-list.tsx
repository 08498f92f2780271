import type { VNode } from 'preact'
import { useCallback, useMemo, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { TopicHealth, TopicHealthSnapshot } from '../../src/client/admin/cluster-summary-admin.ts'
import { PARTITION_CONDITIONS } from '../../src/formats/protocol/surveys.ts'
import { isInternalTopicName } from '../../src/model/topic-name.ts'
import { useClient } from '../app/client.ts'
import { useFreshness } from '../app/freshness.tsx'
import { useGroupLags } from '../app/group-lags.ts'
import { useIsPartlyHidden, usePermissions } from '../app/permissions.ts'
import { pollIntervalMs, usePoll } from '../app/poll.ts'
import { href } from '../app/route.ts'
import { byteSize, count, plural } from '../ui/format.ts'
import { HiddenNote } from '../ui/hidden-note.tsx'
import { Badge, Page, type Tone } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, SearchBox, Table, useSearch } from '../ui/table.tsx'
import { CreateTopic } from './topic-dialogs.tsx'
import { type TopicRow, topicRows } from './topic-rows.ts'

const TONES: Readonly<Record<TopicHealth['condition'], Tone>> = {
  healthy: 'good',
  'under-replicated': 'warn',
  'at minimum': 'warn',
  'below minimum': 'bad',
  offline: 'bad',
}

function Health({ condition }: Pick<TopicHealth, 'condition'>): VNode {
  // Without a controller no leader can be elected, so `offline` is the only state that is certainly still true.
  if (useFreshness().isStale && condition !== 'offline') return <Badge tone="plain">unknown</Badge>
  return <Badge tone={TONES[condition]}>{condition}</Badge>
}

function numberColumn(
  title: string,
  pick: (row: TopicRow) => number | null,
  format = count,
): Column<TopicRow> {
  return { title, isNumber: true, cell: (row) => format(pick(row)), sortBy: (row) => pick(row) ?? -1 }
}

const COLUMNS: readonly Column<TopicRow>[] = [
  {
    title: 'Topic',
    sortBy: ({ name }) => name,
    cell: ({ name }) => (
      <a class="name" href={href(['topics', name])}>
        {name}
      </a>
    ),
  },
  {
    title: 'Health',
    sortBy: ({ condition }) => -PARTITION_CONDITIONS.indexOf(condition),
    cell: ({ condition }) => <Health condition={condition} />,
  },
  numberColumn('Lag', (row) => row.slowest?.lag ?? null),
  {
    title: 'Slowest reader',
    cell: ({ slowest }) =>
      slowest ? (
        <a class="name" href={href([slowest.isQueue ? 'queues' : 'groups', slowest.group])}>
          {printableLine(slowest.group)}
        </a>
      ) : (
        '–'
      ),
  },
  numberColumn('Partitions', (row) => row.partitions),
  numberColumn('Replicas', (row) => row.replicationFactor),
  numberColumn('Offsets', (row) => row.offsets),
  numberColumn('Size', (row) => row.bytes, byteSize),
]

const TIERED_COLUMNS = [...COLUMNS, numberColumn('Remote size', (row) => row.remoteBytes, byteSize)]

export function TopicList(): VNode {
  const { surveys } = useClient().admin
  const { mayCreateTopics } = usePermissions()
  const { isStale } = useFreshness()
  const [isCreating, setCreating] = useState(false)
  const polled = usePoll(useCallback((last: TopicHealthSnapshot | null) => surveys.topics(last), [surveys]))
  const logs = usePoll(
    useCallback(
      async () => (await surveys.logs(null)).flatMap(({ answer }) => answer?.logs ?? []),
      [surveys],
    ),
    (rows) => pollIntervalMs(rows.reduce((sum, { partitions }) => sum + partitions, 0)),
  ).value
  const lags = useGroupLags({ withQueues: true }).value
  const all = useMemo(() => {
    const topics = polled.value?.topics.filter(({ name }) => !isInternalTopicName(name))
    return topicRows(topics ?? [], logs ?? [], lags?.groups ?? [], lags?.queues)
  }, [polled.value, logs, lags])
  const isPartlyHidden = useIsPartlyHidden('topic')
  const mayHideGroups = useIsPartlyHidden('group')
  const matches = useSearch()
  const rows = all.filter(({ name }) => matches(name))
  const columns = all.some(({ remoteBytes }) => remoteBytes) ? TIERED_COLUMNS : COLUMNS
  const actions = (
    <>
      <SearchBox label="Search topics" />
      {mayCreateTopics && (
        <button type="button" class="primary" disabled={isStale} onClick={() => setCreating(true)}>
          Create topic
        </button>
      )}
    </>
  )
  const content = (): VNode => {
    if (all.length === 0)
      return (
        <Empty title={isPartlyHidden ? 'No topics that you may see' : 'No topics yet'}>
          {mayCreateTopics
            ? 'Choose “Create topic” to make the first one.'
            : 'Ask an administrator for a rule that lets you describe a topic.'}
        </Empty>
      )
    if (rows.length === 0) return <Empty title="No topic matches">Shorten or clear the search.</Empty>
    return (
      <>
        <Table label="Topics" columns={columns} rows={rows} keyOf={({ name }) => name} />
        <small>
          {plural(rows.length, 'topic')}. With transactions or compaction, a topic has fewer records than
          offsets. The size is that of one replica on disk.
          {(lags?.isPartial === true || mayHideGroups) &&
            ' Some groups or queues may be missing, so a lag may be larger.'}
        </small>
      </>
    )
  }
  return (
    <Page title="Topics" actions={actions}>
      <Loaded polled={polled}>{content}</Loaded>
      <HiddenNote resource="topic" noun="topics" />
      {isCreating && <CreateTopic onClose={() => setCreating(false)} />}
    </Page>
  )
}
