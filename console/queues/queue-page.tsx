import type { VNode } from 'preact'
import { useCallback, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import { describePauseReason } from '../../src/client/admin/queues/queue-description.ts'
import { describeConflict } from '../../src/client/admin/queues/queue-text.ts'
import { type QueueDescription, VltavaError } from '../../src/client/browser.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { useIsAllowed } from '../app/permissions.ts'
import { pollIntervalMs, usePoll } from '../app/poll.ts'
import { href } from '../app/route.ts'
import { GroupConfigs } from '../groups/group-configs.tsx'
import { useReadableTopics } from '../groups/readable-topics.ts'
import { QueueSchedules } from '../timers/schedule-table.tsx'
import { surveyGroup } from '../traffic/group-history.tsx'
import { count, plural } from '../ui/format.ts'
import { Page, Stat } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { QueueActions } from './queue-actions.tsx'
import { FailedAttempts, QueueCharts } from './queue-charts.tsx'
import { nextHistory, type QueueHistory } from './queue-history.ts'
import { QueueJobs } from './queue-jobs.tsx'
import { STATES, totalOf } from './queue-states.ts'
import { Members, type PartitionRow, Partitions, Policies, partitionRows, Topics } from './queue-tables.tsx'
import { QUEUE_POLL_MS } from './use-queue-admin.ts'

const pollMsOf = (queue: QueueDescription): number =>
  Math.max(QUEUE_POLL_MS, pollIntervalMs(partitionRows(queue).length))

export function QueuePage({ queue }: { readonly queue: string }): VNode {
  const { admin } = useClient()
  const may = useIsAllowed('group', queue)
  const load = async (last: QueueHistory | null): Promise<QueueHistory> => {
    const description = await admin.queues.describe(queue, SHORT_TIMEOUT)
    const survey = await surveyGroup(admin, queue)
    return nextHistory(last, description, { survey, atMs: Date.now(), pollMs: pollMsOf(description) })
  }
  // A line of rates needs three samples, so poll faster at first.
  const polled = usePoll(
    useCallback(load, [admin, queue]),
    ({ description, timeline }) => pollMsOf(description) / (timeline.points.length < 3 ? 2 : 1),
  )
  const isMissing = polled.error instanceof VltavaError && polled.error.code === 'GROUP_ID_NOT_FOUND'
  const readable = useReadableTopics(polled.value?.description.topics ?? [])
  const [done, setDone] = useState({ count: 0, outcome: null as string | null })
  const onDone = (outcome: string | null): void => {
    setDone((last) => ({ count: last.count + 1, outcome }))
    polled.refresh()
  }
  const changes = { topics: may('read') ? readable : [], onDone }
  const actions = polled.value && !isMissing && (
    <QueueActions description={polled.value.description} may={may} {...changes} />
  )
  return (
    <Page title={queue} parent={{ label: 'Queues', href: href(['queues']) }} actions={actions}>
      {done.outcome && (
        <div class="notice good" role="alert">
          {done.outcome}
        </div>
      )}
      {isMissing ? (
        <Empty title="There is no such queue">
          It appears here when a worker joins it. <a href={href(['queues'])}>Show all queues</a>
        </Empty>
      ) : (
        <Loaded polled={polled}>
          {({ description, timeline }) => (
            <Details description={description} timeline={timeline}>
              <QueueJobs
                key={done.count}
                queue={queue}
                description={description}
                pollMs={pollMsOf(description)}
                {...changes}
              />
            </Details>
          )}
        </Loaded>
      )}
      {polled.value && !isMissing && may('describe-configs') && (
        <GroupConfigs group={queue} isQueue mayAlter={may('alter-configs')} />
      )}
    </Page>
  )
}

function Details({
  description: queue,
  timeline,
  children,
}: QueueHistory & { readonly children: VNode }): VNode {
  const { topics, members, warnings } = queue
  const partitions = partitionRows(queue)
  return (
    <>
      <PolicyNotices {...queue} />
      <Problems partitions={partitions} />
      {warnings.length > 0 && <div class="notice warn">{printableLine(warnings.join(' '))}</div>}
      <dl class="stats">
        {STATES.map(([state, label]) => (
          <Stat key={state} label={label} tone={state === 'dead' && queue.dead ? 'warn' : 'plain'}>
            {count(totalOf(queue, state))}
          </Stat>
        ))}
        <FailedAttempts {...timeline} />
      </dl>
      {topics.length === 0 ? (
        <Empty title="No topics">The queue reads none, or you may not see them.</Empty>
      ) : (
        <>
          <QueueCharts {...timeline} />
          <Topics topics={topics} />
          {children}
          <QueueSchedules topics={topics} />
          <Policies {...queue} />
          <Partitions partitions={partitions} />
        </>
      )}
      <Members members={members} />
    </>
  )
}

function PolicyNotices({ isPaused, isPinned, conflicts }: QueueDescription): VNode {
  return (
    <>
      {isPaused && (
        <div class="notice warn">
          <strong>The queue is paused.</strong> Its workers get no jobs until it is resumed.
        </div>
      )}
      {conflicts && (
        <div class="notice warn">
          <strong>Workers disagree with the {isPinned && 'pinned '}policy.</strong>
          {conflicts.map(describeConflict).map((text) => (
            <div key={text}>{printableLine(text)}.</div>
          ))}
          {!isPinned && 'Give all workers the same options, or settle the policy with “vltava queue pin”.'}
        </div>
      )}
    </>
  )
}

/** Names the first partition with each kind of problem. The table of partitions marks all of them. */
function Problems({ partitions }: { readonly partitions: readonly PartitionRow[] }): VNode {
  const [stuck] = partitions.filter(({ deadLetterError }) => deadLetterError !== null)
  const blocked = partitions.find(({ blockedReason }) => blockedReason !== undefined)
  const [paused, ...others] = partitions.filter(({ pauseReason }) => pauseReason !== null)
  return (
    <>
      {stuck && (
        <div class="notice bad">
          <strong>
            {stuck.topic}/{stuck.partition} cannot write {plural(stuck.deadLettering, 'dead letter')}.
          </strong>
          {printableLine(stuck.deadLetterError!)} The queue keeps these records, and tries again.
        </div>
      )}
      {blocked && (
        <div class="notice warn">
          <strong>
            {blocked.topic}/{blocked.partition} does not deliver its waiting records.
          </strong>
          {printableLine(blocked.blockedReason!)}
        </div>
      )}
      {paused && (
        <div class="notice warn">
          <strong>
            {paused.topic}/{paused.partition} is paused, because{' '}
            {describePauseReason(paused.pauseReason!, paused.policy)}.
          </strong>
          It delivers new records again when some of those are finished.
          {others.length > 0 && ` Also paused: ${plural(others.length, 'other partition')}.`}
        </div>
      )}
    </>
  )
}
