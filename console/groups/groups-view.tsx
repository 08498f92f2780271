import type { VNode } from 'preact'
import { printableLine } from '../../src/base/display.ts'
import { type GroupLag, type GroupLags, useGroupLags } from '../app/group-lags.ts'
import { useIsPartlyHidden } from '../app/permissions.ts'
import { href, useRoute } from '../app/route.ts'
import { Command } from '../ui/copy.tsx'
import { count } from '../ui/format.ts'
import { HiddenNote } from '../ui/hidden-note.tsx'
import { Page } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, SearchBox, Table, useSearch } from '../ui/table.tsx'
import { GROUP_COLUMNS } from './group-columns.tsx'

const NAMED_TOPICS_MAX = 3

const COLUMNS: readonly Column<GroupLag>[] = [
  ...GROUP_COLUMNS,
  { title: 'Topics', cell: (row) => <div class="prose">{topicsText(row)}</div> },
]

function topicsText({ topics }: GroupLag): string {
  const names = topics
    .slice(0, NAMED_TOPICS_MAX)
    .map(({ topic }) => topic)
    .join(', ')
  return topics.length > NAMED_TOPICS_MAX
    ? `${names} and ${count(topics.length - NAMED_TOPICS_MAX)} more`
    : names
}

export function GroupsView(): VNode {
  const polled = useGroupLags()
  return (
    <Page title="Groups" actions={<SearchBox label="Search by group or topic" />}>
      {polled.value?.isPartial && (
        <div class="notice warn" role="alert">
          <strong>Some groups may be missing here.</strong>A broker does not answer, or has too many positions
          to measure at once. Search for the whole name of a group to open it.
        </div>
      )}
      <Loaded polled={polled}>{(lags) => <GroupList {...lags} />}</Loaded>
      <HiddenNote resource="group" noun="groups" />
    </Page>
  )
}

function GroupList({ groups, isPartial }: GroupLags): VNode | null {
  const isPartlyHidden = useIsPartlyHidden('group')
  const matches = useSearch()
  const typed = useRoute().query.get('q')
  const rows = groups.filter(
    ({ group, topics }) => matches(group) || topics.some(({ topic }) => matches(topic)),
  )
  const byName =
    isPartial && typed ? <a href={href(['groups', typed])}>Open the group “{printableLine(typed)}”</a> : null
  if (rows.length > 0)
    return (
      <>
        <Table label="Groups" columns={COLUMNS} rows={rows} keyOf={({ group }) => group} />
        {byName}
      </>
    )
  if (isPartial) return byName
  if (groups.length > 0) return <Empty title="No group matches">Try a shorter part of its name.</Empty>
  return (
    <Empty title={isPartlyHidden ? 'No groups that you may see' : 'No groups yet'}>
      A group appears when its first consumer starts.
      <Command text="vltava consume TOPIC --group NAME" />
    </Empty>
  )
}
