import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import type { ConsumerRecord } from '../../src/client/browser.ts'
import { usePoll } from '../app/poll.ts'
import { CopyButton } from '../ui/copy.tsx'
import { Card } from '../ui/page.tsx'
import { ErrorNotice } from '../ui/states.tsx'
import { getLatest, type KeyQuery } from './logic/key-lookup.ts'
import { RecordTable } from './record-table.tsx'

/** Renders nothing for a topic without the index. */
export function LatestValue({
  query,
  onOpen,
}: {
  readonly query: KeyQuery
  readonly onOpen: (record: ConsumerRecord) => void
}): VNode | null {
  const { value, error } = usePoll(
    useCallback(() => getLatest(query), [query]),
    (latest) => (latest === null ? 3_600_000 : 2_000),
  )
  if (error !== null) return <ErrorNotice error={error}>The latest value of the key is unknown.</ErrorNotice>
  if (value === null) return null
  if (value === 'absent')
    return (
      <Card title="Latest value">
        <p>This key has no value: it was never written, was deleted, or has expired.</p>
      </Card>
    )
  return (
    <Card title="Latest value" actions={<CopyButton label="Copy version" text={() => value.version} />}>
      <RecordTable label="Latest record" rows={[value.record]} onOpen={onOpen} />
      <p class="muted">
        Version <code class="record-version">{value.version}</code>
      </p>
    </Card>
  )
}
