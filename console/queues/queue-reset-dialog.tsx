import type { VNode } from 'preact'
import { useCallback, useMemo, useState } from 'preact/hooks'
import type { QueueDescription, QueuePartitionReset, QueueResetTarget } from '../../src/client/browser.ts'
import { partitionName } from '../../src/model/ids.ts'
import { SHORT_TIMEOUT } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'
import { useTimeZone } from '../app/preferences.ts'
import { type ResetChoice, TARGETS, toResetOptions } from '../groups/reset-choice.ts'
import { ChoiceFields } from '../groups/reset-dialog.tsx'
import { FormDialog } from '../ui/dialog.tsx'
import { count, plural } from '../ui/format.ts'
import { Loaded } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { formatWallTime } from '../ui/zoned-time.ts'
import { QUEUE_POLL_MS, useQueueAdmin } from './use-queue-admin.ts'
import '../groups/groups.css'

const HOUR_MS = 3_600_000
/** A queue finishes records in any order, so it has no position to shift. */
const { back: _back, forward: _forward, ...QUEUE_TARGETS } = TARGETS

const COLUMNS: readonly Column<QueuePartitionReset>[] = [
  { title: 'Partition', cell: partitionName },
  { title: 'Start now', isNumber: true, cell: ({ before }) => before ?? count(null) },
  { title: 'New start', isNumber: true, cell: ({ startOffset }) => <strong>{startOffset}</strong> },
  { title: 'Waiting afterwards', isNumber: true, cell: ({ waiting }) => count(waiting) },
]

export function QueueResetDialog({
  description,
  topics,
  onDone,
  onClose,
}: {
  readonly description: QueueDescription
  readonly topics: readonly string[]
  readonly onDone: (outcome: string) => void
  readonly onClose: () => void
}): VNode {
  const admin = useQueueAdmin()
  const timeZone = useTimeZone()
  const { queue } = description
  const sources = description.topics.flatMap(({ topic, retryOf }) =>
    retryOf === null && topics.includes(topic) ? [topic] : [],
  )
  const [choice, setChoice] = useState<ResetChoice>(() => ({
    target: 'beginning',
    topic: sources.length > 1 ? '' : (sources[0] ?? topics[0]!),
    partition: '',
    offset: '0',
    records: '',
    time: formatWallTime(Date.now() - HOUR_MS, timeZone),
  }))
  const reset = useMemo(() => {
    const chosen = toResetOptions(choice, { timeZone, topics: sources })
    return chosen && { queue, topics: chosen.topics, to: chosen.to as QueueResetTarget, ...SHORT_TIMEOUT }
  }, [queue, choice, timeZone, sources.join()])
  // Any edit discards the preview and disables the submit button, so the user can only confirm a previewed reset.
  const preview = usePoll(
    useCallback(async () => reset && admin.reset({ ...reset, dryRun: true }), [admin, reset]),
    QUEUE_POLL_MS,
  )
  const submit = async (): Promise<void> =>
    onDone(`Reset ${plural((await admin.reset(reset!)).length, 'partition')}.`)
  return (
    <FormDialog
      title="Reset the queue"
      isWide
      submit="Reset"
      isDangerous
      isDisabled={preview.value === null || preview.error !== null}
      onSubmit={submit}
      onClose={onClose}
    >
      <ChoiceFields choice={choice} targets={QUEUE_TARGETS} topics={topics} onChange={setChoice} />
      <p>
        Jobs before the new start are skipped. All others are delivered as first attempts, even those that
        were finished. Dead letters that are not written yet are dropped. A retry topic is reset only if you
        choose it.
      </p>
      <div class="stack reset-preview">
        {reset === null ? (
          <p class="muted">Complete the fields to see the preview.</p>
        ) : (
          <Loaded polled={preview}>
            {(plan) =>
              plan && (
                <Table
                  label="Preview"
                  prefix="preview-"
                  columns={COLUMNS}
                  rows={plan}
                  keyOf={partitionName}
                />
              )
            }
          </Loaded>
        )}
      </div>
    </FormDialog>
  )
}
