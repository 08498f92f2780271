import './groups.css'
import type { VNode } from 'preact'
import { useCallback, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import { type GroupPartition, type PositionReset, VltavaError } from '../../src/client/browser.ts'
import { shownVerdict } from '../../src/model/group-lag.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { useIsAllowed } from '../app/permissions.ts'
import { pollIntervalMs, usePoll } from '../app/poll.ts'
import { href, navigate } from '../app/route.ts'
import { ConfirmDialog } from '../ui/dialog.tsx'
import { count, duration, plural } from '../ui/format.ts'
import { Page, Stat } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { GroupConfigs } from './group-configs.tsx'
import { GroupLettersCard } from './group-letters-card.tsx'
import { Members, Partitions } from './group-tables.tsx'
import { effectText } from './group-text.ts'
import { type GroupHistory, LagCharts, sampleGroup } from './lag-charts.tsx'
import { useReadableTopics } from './readable-topics.ts'
import { ResetDialog } from './reset-dialog.tsx'
import { VERDICTS } from './verdict.tsx'

export function GroupView({ group }: { readonly group: string }): VNode {
  const client = useClient()
  const may = useIsAllowed('group', group)
  const polled = usePoll<GroupHistory>(
    useCallback((last) => sampleGroup(client, group, last), [client, group]),
    ({ description }) => pollIntervalMs(description.partitions.length),
  )
  const [resetting, setResetting] = useState<GroupPartition | 'all' | null>(null)
  const [isDeleting, setDeleting] = useState(false)
  const [done, setDone] = useState<readonly PositionReset[] | null>(null)
  const isMissing = polled.error instanceof VltavaError && polled.error.code === 'GROUP_ID_NOT_FOUND'
  const description = isMissing ? undefined : polled.value?.description
  const readable = useReadableTopics(description?.partitions ?? [])
  const mayReset = may('read') && readable.length > 0
  const onDone = (resets: readonly PositionReset[]): void => {
    setDone(resets)
    polled.refresh()
  }
  const actions = description && (
    <>
      {mayReset && (
        <button type="button" class="primary" onClick={() => setResetting('all')}>
          Reset positions…
        </button>
      )}
      {may('delete') && (
        <button type="button" class="danger" onClick={() => setDeleting(true)}>
          Delete…
        </button>
      )}
    </>
  )
  return (
    <Page title={group} parent={{ label: 'Groups', href: href(['groups']) }} actions={actions}>
      {done && <ResetNotice resets={done} />}
      {isMissing ? (
        <GroupNotFound />
      ) : (
        <Loaded polled={polled}>
          {(history) => <Details {...history} readable={readable} onReset={mayReset ? setResetting : null} />}
        </Loaded>
      )}
      {description && may('describe-configs') && (
        <GroupConfigs group={group} mayAlter={may('alter-configs')} />
      )}
      {description && resetting && (
        <ResetDialog
          description={description}
          topics={readable}
          only={resetting === 'all' ? null : resetting}
          onDone={onDone}
          onClose={() => setResetting(null)}
        />
      )}
      {isDeleting && <DeleteDialog group={group} onClose={() => setDeleting(false)} />}
    </Page>
  )
}

function DeleteDialog({ group, onClose }: { readonly group: string; readonly onClose: () => void }): VNode {
  const client = useClient()
  const remove = (): Promise<void> =>
    client.admin.groups.delete(group, SHORT_TIMEOUT).then(() => navigate(['groups']))
  return (
    <ConfirmDialog title="Delete the group" name={group} submit="Delete" onSubmit={remove} onClose={onClose}>
      The group loses its positions for good. The records stay. Stop its consumers first.
    </ConfirmDialog>
  )
}

function GroupNotFound(): VNode {
  return (
    <Empty title="There is no such group">
      It appears here when a consumer joins it. <a href={href(['groups'])}>Show all groups</a>
    </Empty>
  )
}

function ResetNotice({ resets }: { readonly resets: readonly PositionReset[] }): VNode {
  return (
    <div class="notice good" role="alert">
      <strong>Reset {plural(resets.length, 'position')}.</strong> The group {effectText(resets)} when its
      consumers start.
    </div>
  )
}

function stallAdvice({ highWatermark, blockedBy }: GroupPartition): VNode | string {
  if (highWatermark === null) return 'The overview tells which broker to start.'
  if (blockedBy === null)
    return 'Read the log of its member. To get past a record, stop the consumers and reset the position.'
  const { transactionalId: id } = blockedBy
  return <a href={href(id === null ? ['transactions'] : ['transactions', id])}>Show the transaction</a>
}

function Details({
  description,
  timeline,
  ...resetProps
}: GroupHistory & Parameters<typeof Partitions>[0]): VNode {
  const { lag, members, partitions, hidesTopics } = description
  const verdict = shownVerdict(description)
  const stalled = partitions.find((one) => one.verdict === 'stalled')
  return (
    <>
      {hidesTopics && <div class="notice warn">ACLs hide topics of this group, so its lag is unknown.</div>}
      {stalled && (
        <div class="notice bad">
          <strong>
            Partition {stalled.partition} of {stalled.topic} is stalled: {printableLine(stalled.reason ?? '')}
            .
          </strong>
          {stallAdvice(stalled)}
        </div>
      )}
      {verdict === 'falling behind' && (
        <div class="notice bad">
          <strong>
            The group is falling behind: its lag grows by{' '}
            {plural(Math.ceil(60 * description.lagGrowthPerSecond!), 'record')} a minute.
          </strong>
          Records arrive faster than its members process them. Add members, up to one for each partition,
          raise their concurrency, or make the handler faster.
        </div>
      )}
      <dl class="stats">
        <Stat label="Verdict" tone={VERDICTS[verdict].tone}>
          {verdict}
        </Stat>
        <Stat label="Lag in records">{count(lag)}</Stat>
        <Stat label="Lag in time">{duration(timeline.points.at(-1)!.lagMs ?? null)}</Stat>
        <Stat label="Members">{count(members.length)}</Stat>
      </dl>
      <LagCharts description={description} timeline={timeline} />
      <GroupLettersCard {...description} />
      <Partitions description={description} {...resetProps} />
      <Members members={members} />
    </>
  )
}
