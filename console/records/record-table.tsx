import type { ComponentChildren, VNode } from 'preact'
import { useMemo } from 'preact/hooks'
import type { ConsumerRecord } from '../../src/client/browser.ts'
import { useTimeZone } from '../app/preferences.ts'
import { timeFormat } from '../ui/format.ts'
import { colourJson } from './json-view.tsx'
import { LetterError } from './letter-error.tsx'
import { asDeadLetter } from './logic/dead-letters.ts'
import { previewText, previewValueText } from './logic/formats.ts'
import './records.css'

type OnOpen = (record: ConsumerRecord) => void

/** Identifies a record of the topic in the URL, as `partition-offset`. */
export function formatRecordId({ partition, offset }: Pick<ConsumerRecord, 'partition' | 'offset'>): string {
  return `${partition}-${offset}`
}

/** Unlike `Table`, this has no pagination and memoizes each row, so `onOpen` must be a stable reference. */
export function RecordTable({
  label = 'Records',
  rows,
  onOpen,
}: {
  readonly label?: string
  readonly rows: readonly ConsumerRecord[]
  readonly onOpen: OnOpen
}): VNode {
  const timeZone = useTimeZone()
  const time = useMemo(() => timeFormat(timeZone), [timeZone])
  return (
    <div class="table">
      <table class="records" aria-label={label}>
        <thead>
          <tr>
            <th scope="col">Time ({timeZone})</th>
            <th scope="col" class="number">
              Partition
            </th>
            <th scope="col" class="number">
              Offset
            </th>
            <th scope="col">Key</th>
            <th scope="col">Value</th>
          </tr>
        </thead>
        <tbody>
          {rows.map((record) => (
            <Row
              key={`${formatRecordId(record)}-${record.leaderEpoch}`}
              record={record}
              time={time}
              onOpen={onOpen}
            />
          ))}
        </tbody>
      </table>
    </div>
  )
}

function Row({
  record,
  time,
  onOpen,
}: {
  readonly record: ConsumerRecord
  readonly time: (ms: number) => string
  readonly onOpen: OnOpen
}): VNode {
  return useMemo(() => {
    // Ignore the click that ends a text selection. Button clicks, including keyboard activation, bubble up to the row.
    const onClick = ({ target }: Event): void => {
      if (target instanceof HTMLButtonElement || getSelection()?.isCollapsed) onOpen(record)
    }
    const letter = asDeadLetter(record)
    return (
      <tr onClick={onClick}>
        <td>
          <button type="button" aria-haspopup="dialog" title="Open the record">
            {time(record.timestampMs)}
          </button>
        </td>
        <td class="number">{record.partition}</td>
        <td class="number">{record.offset}</td>
        <td>
          <div class="mono clamped">{preview(record.key, 'no key')}</div>
        </td>
        <td>
          <div class="mono clamped">{previewValue(record.value)}</div>
          {letter && <LetterError {...letter} />}
        </td>
      </tr>
    )
  }, [record, time, onOpen])
}

/** @param wholeBytes the size of the value, if `bytes` is only its start */
export function previewValue(bytes: Uint8Array | null, wholeBytes?: number): ComponentChildren {
  return preview(bytes, 'tombstone', (start) => previewValueText(start, wholeBytes))
}

export function preview(bytes: Uint8Array | null, whenNull: string, toText = previewText): ComponentChildren {
  if (!bytes?.length) return <i class="muted">{bytes === null ? whenNull : 'empty'}</i>
  const text = toText(bytes)
  return /^\s*[[{]/.test(text) ? colourJson(text) : text
}
