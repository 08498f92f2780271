import type { ComponentChildren, VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { ConsumerRecord } from '../../src/client/browser.ts'
import { describeBlockingTransaction } from '../../src/client/common/records.ts'
import { hasDeadLetterPrefix, topicProgressGroup } from '../../src/model/queues/dead-letter-format.ts'
import { useIsAllowed } from '../app/permissions.ts'
import { href } from '../app/route.ts'
import { count, plural } from '../ui/format.ts'
import { Badge } from '../ui/page.tsx'
import { Empty, ErrorNotice } from '../ui/states.tsx'
import { isDeadLetter } from './logic/dead-letters.ts'
import { toJsonLines } from './logic/json-lines.ts'
import { BUFFER_ROWS_MAX, TAIL_RENDERED_ROWS } from './logic/limits.ts'
import type { ReaderState, RecordReader } from './logic/reader.ts'
import { isFiltered, type SearchParams } from './logic/search-params.ts'
import { RecordTable } from './record-table.tsx'

/** Rendering at a fixed interval keeps its cost independent of the record rate. */
const REDRAW_MS = 250
const NAMED_PARTITIONS_MAX = 10

interface ResultsProps {
  readonly topic: string
  readonly params: SearchParams
  readonly reader: RecordReader
  readonly onOpen: (record: ConsumerRecord) => void
  readonly actions: ComponentChildren
}

export function Results({ topic, params, reader, onOpen, actions }: ResultsProps): VNode {
  const state = reader.state()
  const { phase, rows, read, unread } = state
  const isLive = params.live !== ''
  const isActive = phase === 'starting' || phase === 'running'
  const isComplete = state.unreachable.length + state.blocked.length === 0
  const [, setFrame] = useState(0)
  useEffect(() => {
    const timer = isActive ? setInterval(() => setFrame((frame) => frame + 1), REDRAW_MS) : undefined
    return () => clearInterval(timer)
  }, [isActive])
  const toggle = (): void => (isActive ? reader.stop() : reader.start())
  return (
    <>
      <div class="heading">
        <div class="row record-progress">
          {phase !== 'done' && phase !== 'paused' && (
            <button type="button" onClick={toggle}>
              {isActive ? 'Stop' : isLive ? 'Start anew' : phase === 'failed' ? 'Try again' : 'Continue'}
            </button>
          )}
          {isLive && phase === 'running' && <Badge tone="good">Live</Badge>}
          {!isLive && isActive && <progress aria-label="Searched" value={read} max={read + unread || 1} />}
          {/* aria-busy stops screen readers from announcing every update of the count. */}
          <span class="muted" role="status" aria-busy={isActive}>
            {progressSummary(state, params)}
          </span>
        </div>
        <div class="row">
          {rows.length > 0 && (
            <button
              type="button"
              title={`The ${plural(rows.length, 'record')} on this page`}
              onClick={() => download(`${topic}.jsonl`, toJsonLines(rows))}
            >
              Download JSON lines
            </button>
          )}
          {actions}
        </div>
      </div>
      <ErrorNotice error={state.error}>The records could not be read.</ErrorNotice>
      <Unreachable partitions={state.unreachable} />
      <Blocked blocked={state.blocked} />
      {!hasDeadLetterPrefix(topic) && rows.some(isDeadLetter) && <LettersNote topic={topic} />}
      {rows.length > 0 && (
        <RecordTable rows={isLive && isActive ? rows.slice(0, TAIL_RENDERED_ROWS) : rows} onOpen={onOpen} />
      )}
      {rows.length === 0 && (isLive || isComplete) && phase === (isLive ? 'running' : 'done') && (
        <NoRows topic={topic} params={params} />
      )}
      {!isLive && rows.length > 0 && phase !== 'done' && (
        <button type="button" aria-disabled={isActive} onClick={() => reader.start()}>
          {isActive ? 'Searching…' : 'Load more'}
        </button>
      )}
    </>
  )
}

function progressSummary({ phase, rows, matches, read, unread }: ReaderState, params: SearchParams): string {
  const isLive = params.live !== ''
  const scope = isLive
    ? `of ${count(read)} new`
    : `${count(read)} of ${plural(read + unread, 'offset')} searched`
  return [
    phase === 'stopped' && 'Stopped',
    isFiltered(params)
      ? `${plural(matches, 'record')} found${isLive ? '' : ','} ${scope}`
      : plural(matches, isLive ? 'new record' : 'record'),
    phase === 'paused' && 'more below',
    matches > rows.length && `the page keeps the last ${count(rows.length)}`,
    isLive && unread > BUFFER_ROWS_MAX && `${count(unread)} behind`,
  ]
    .filter(Boolean)
    .join(' · ')
}

function LettersNote({ topic }: Pick<ResultsProps, 'topic'>): VNode {
  const may = useIsAllowed('group', topicProgressGroup(topic))
  return (
    <p>
      This topic holds dead letters.{' '}
      {may('describe') && (
        <a href={href(['topics', topic, 'dead-letters'])}>
          {may('read') ? 'Show and replay them' : 'Show them'}
        </a>
      )}
    </p>
  )
}

function Unreachable({ partitions }: { readonly partitions: readonly number[] }): VNode | null {
  if (partitions.length === 0) return null
  const names =
    partitions.slice(0, NAMED_PARTITIONS_MAX).join(', ') +
    (partitions.length > NAMED_PARTITIONS_MAX ? ', …' : '')
  return (
    <div class="notice warn" role="alert">
      <strong>
        The records of {plural(partitions.length, 'partition')} are missing here: {names}
      </strong>
      <span>
        No leader answered. <a href={href([])}>The overview</a> tells which broker to start.
      </span>
    </div>
  )
}

function Blocked({ blocked }: Pick<ReaderState, 'blocked'>): VNode | null {
  if (blocked[0] === undefined) return null
  const { partition, blockedBy } = blocked[0]
  const cause = blockedBy === null ? 'an open transaction' : describeBlockingTransaction(blockedBy)
  return (
    <div class="notice warn">
      <strong>The newest records of {plural(blocked.length, 'partition')} are missing here</strong>
      <span>
        Partition {partition} is blocked by {printableLine(cause)}.{' '}
        <a href={href(['transactions'])}>Show the open transactions</a>
      </span>
    </div>
  )
}

function NoRows({ topic, params }: Pick<ResultsProps, 'topic' | 'params'>): VNode {
  const path = ['topics', topic, 'records']
  if (params.live !== '')
    return <Empty title="Waiting for new records">They appear here as they are written.</Empty>
  if (!isFiltered(params) && params.offset + params.time + params.partition === '')
    return <Empty title="This topic has no records">Choose “Live tail” to see the first one arrive.</Empty>
  return (
    <Empty title="No record matches">
      {params.key !== '' && (
        <p>
          A key must match whole.{' '}
          <a href={href(path, { ...params, key: null, text: params.key })}>
            Look for it in any part of a record
          </a>
        </p>
      )}
      <a href={href(path)}>Show all records</a>
    </Empty>
  )
}

function download(name: string, text: string): void {
  const url = URL.createObjectURL(new Blob([text], { type: 'application/jsonl' }))
  Object.assign(document.createElement('a'), { href: url, download: name }).click()
  // Revoke the URL later: the browser may read the blob after `click()` returns.
  setTimeout(() => URL.revokeObjectURL(url), 60_000)
}
