// The card of a group's page that shows its pending dead letters.
import type { VNode } from 'preact'
import { useCallback, useMemo } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { GroupDescription } from '../../src/client/browser.ts'
import { useClient } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'
import { useTimeZone } from '../app/preferences.ts'
import { href } from '../app/route.ts'
import { letterColumns } from '../dead-letters/letter-columns.tsx'
import { formatRecordId } from '../records/record-table.tsx'
import { plural } from '../ui/format.ts'
import { Card } from '../ui/page.tsx'
import { Loaded } from '../ui/states.tsx'
import { Table } from '../ui/table.tsx'
import { type GroupLetters, type LetterTopic, loadGroupLetters } from './group-letters.ts'

const POLL_MS = 10_000
const LARGE_RECORDS_POLL_MS = 60_000

export function GroupLettersCard({ group, partitions, hidesTopics }: GroupDescription): VNode {
  const client = useClient()
  const topics = [...new Set(partitions.map(({ topic }) => topic))]
  const polled = usePoll(
    useCallback(() => loadGroupLetters(client, group, topics), [client, group, topics.join()]),
    ({ hasLargeRecords }) => (hasLargeRecords ? LARGE_RECORDS_POLL_MS : POLL_MS),
  )
  const timeZone = useTimeZone()
  const columns = useMemo(() => letterColumns(timeZone).filter(({ title }) => title !== 'Group'), [timeZone])
  const content = ({ topics: counted, missing, letters, warnings }: GroupLetters): VNode => (
    <>
      {warnings.length > 0 && <div class="notice warn">{printableLine(warnings.join(' '))}</div>}
      {hidesTopics && (
        <div class="notice warn">The dead letters of the topics that ACLs hide are left out.</div>
      )}
      {counted.map((topic) => (
        <TopicLine key={topic.name} {...topic} />
      ))}
      {missing.length > 0 && (
        <p class="muted">
          There is no topic {missing.join(', ')}. The group has no dead-letter topic for that source, or one
          with another name, which you can open under <a href={href(['topics'])}>Topics</a>.
        </p>
      )}
      {topics.length === 0 && !hidesTopics && (
        <p class="muted">The group reads no topic, so its dead-letter topics are unknown.</p>
      )}
      {letters.length > 0 && (
        <div class="letters">
          <Table
            label="Latest dead letters"
            prefix="letters-"
            columns={columns}
            rows={letters}
            keyOf={(letter) => `${letter.topic}/${formatRecordId(letter)}`}
          />
        </div>
      )}
    </>
  )
  return (
    <Card title="Dead letters">
      <Loaded polled={polled}>{content}</Loaded>
    </Card>
  )
}

function TopicLine({ name, pending, isUpperBound }: LetterTopic): VNode {
  const figure =
    pending === 0
      ? 'No pending letters'
      : `${isUpperBound ? 'Up to ' : ''}${plural(pending, 'pending letter')}`
  return (
    <div class="heading">
      <p class="letter-count">
        <strong>{figure}</strong> in {name}
      </p>
      <a href={href(['topics', name, 'dead-letters'])}>
        {pending === 0 ? 'Open the dead letters' : 'Inspect and replay'}
      </a>
    </div>
  )
}
