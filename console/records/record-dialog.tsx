import type { VNode } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { Client, ConsumerRecord } from '../../src/client/browser.ts'
import { ERASED_HEADER } from '../../src/model/keys.ts'
import { useClient } from '../app/client.ts'
import { useTimeZone } from '../app/preferences.ts'
import { href, navigate } from '../app/route.ts'
import type { LetterSource } from '../dead-letters/letter-access.ts'
import { useReplayAccess } from '../dead-letters/use-replay-access.ts'
import { CopyButton } from '../ui/copy.tsx'
import { Dialog } from '../ui/dialog.tsx'
import { byteSize, plural, timeFormat } from '../ui/format.ts'
import { ErrorNotice } from '../ui/states.tsx'
import { JsonView } from './json-view.tsx'
import { LetterError } from './letter-error.tsx'
import { asDeadLetter } from './logic/dead-letters.ts'
import { decodeUtf8, detectFormats, formatBytes, isText, toHex } from './logic/formats.ts'
import { toJsonLine } from './logic/json-lines.ts'
import { SHOWN_HEADERS_MAX } from './logic/limits.ts'
import { preview } from './record-table.tsx'

const FORMAT_NAMES = { json: 'JSON', msgpack: 'MessagePack', text: 'Text', hex: 'Hex' }

interface RecordDialogProps {
  readonly topic: string
  readonly recordId: string
  /** The record if it is already loaded. If null (as with a shared URL), the dialog fetches it. */
  readonly known: ConsumerRecord | null
  /** null if the user may not write to the topic. */
  readonly onSendAgain: ((record: ConsumerRecord) => void) | null
  readonly onClose: () => void
}

export function RecordDialog({ topic, recordId, known, onSendAgain, onClose }: RecordDialogProps): VNode {
  const client = useClient()
  const [record, setRecord] = useState(known)
  const [error, setError] = useState<unknown>(null)
  useEffect(() => {
    if (known === null) readOne(client, topic, recordId).then(setRecord, setError)
  }, [client, topic, recordId, known])
  const letter = record && asDeadLetter(record)
  const link = (): string =>
    new URL(href(['topics', topic, 'records'], { record: recordId }), location.href).href
  return (
    <Dialog title={`Partition ${recordId.replace('-', ', offset ')}`} isWide onClose={onClose}>
      <div class="stack record">
        <ErrorNotice error={error}>The record could not be read.</ErrorNotice>
        {record === null ? error === null && <p role="status">Loading…</p> : <Contents record={record} />}
        <div class="heading">
          <div class="row">
            <CopyButton label="Copy link" text={link} />
            {record && <CopyButton label="Copy as JSON line" text={() => toJsonLine(record)} />}
          </div>
          <div class="row">
            {letter && <ReplayButton topic={topic} recordId={recordId} source={letter} />}
            {record && !letter && onSendAgain && (
              <button type="button" onClick={() => onSendAgain(record)}>
                Send again…
              </button>
            )}
            <button type="button" class="primary" onClick={onClose}>
              Close
            </button>
          </div>
        </div>
      </div>
    </Dialog>
  )
}

function ReplayButton({
  topic,
  recordId,
  source,
}: Pick<RecordDialogProps, 'topic' | 'recordId'> & { readonly source: LetterSource }): VNode | null {
  if (useReplayAccess(topic, [{ source }])?.mayReplay(source) !== true) return null
  return (
    <button type="button" onClick={() => navigate(['topics', topic, 'dead-letters'], { replay: recordId })}>
      Replay…
    </button>
  )
}

async function readOne(client: Client, topic: string, recordId: string): Promise<ConsumerRecord> {
  const [partition, from] = recordId.split('-').map(Number)
  const {
    records: [record],
    highWatermark,
  } = await client.read({ topic, partition, from, limit: 1 })
  if (record !== undefined && record.offset === from) return record
  if (from !== undefined && from >= highWatermark)
    throw new Error(
      `The partition has no record at this offset that can be read yet. It ends at ${highWatermark}, or a transaction is open there.`,
    )
  throw new Error(
    'The partition has no record at this offset. Compaction may have removed it, or it is a transaction marker or was aborted.',
  )
}

function Contents({ record }: { readonly record: ConsumerRecord }): VNode {
  const timeZone = useTimeZone()
  const { timestampMs, key, value, headers } = record
  const letter = asDeadLetter(record)
  return (
    <>
      <p class="muted">
        {timeFormat(timeZone)(timestampMs)} ({timeZone})
      </p>
      {letter && <LetterError {...letter} />}
      {key === null ? <p>The record has no key.</p> : <Bytes name="Key" bytes={key} isOneLine />}
      {value === null ? (
        <p>
          {headers.some((header) => header.key === ERASED_HEADER)
            ? 'The record has no value: it is an erasure marker, or a copy of one.'
            : 'The record has no value: it is a tombstone.'}
        </p>
      ) : (
        <Bytes name="Value" bytes={value} />
      )}
      {headers.length > 0 && (
        <section aria-label="Headers">
          <h3>Headers</h3>
          <dl class="mono">
            {headers.slice(0, SHOWN_HEADERS_MAX).map((header) => (
              <>
                <dt class="muted">{printableLine(header.key)}</dt>
                <dd>
                  {header.value?.length && isText(header.value)
                    ? printableLine(formatBytes(header.value, 'text').text)
                    : preview(header.value, 'null')}
                </dd>
              </>
            ))}
          </dl>
          {headers.length > SHOWN_HEADERS_MAX && (
            <small>The JSON line has all {plural(headers.length, 'header')}.</small>
          )}
        </section>
      )}
    </>
  )
}

function Bytes(props: {
  readonly name: string
  readonly bytes: Uint8Array
  /** Whether to escape line breaks. Values keep theirs, because they may be multi-line documents. */
  readonly isOneLine?: boolean
}): VNode {
  const { name, bytes, isOneLine } = props
  const formats = useMemo(() => detectFormats(bytes), [bytes])
  const [format, setFormat] = useState(formats[0])
  const { text, isCut } = useMemo(() => formatBytes(bytes, format), [bytes, format])
  return (
    <section aria-label={name}>
      <div class="heading">
        <h3>
          {name} <small>{byteSize(bytes.length)}</small>
        </h3>
        <div class="row">
          <div class="segments">
            {formats.map((one) => (
              <button
                key={one}
                type="button"
                class="small"
                aria-pressed={one === format}
                onClick={() => setFormat(one)}
              >
                {FORMAT_NAMES[one]}
              </button>
            ))}
          </div>
          <CopyButton
            text={() => (format === 'hex' ? toHex(bytes) : format === 'text' ? decodeUtf8(bytes) : text)}
          />
        </div>
      </div>
      {format === 'json' || format === 'msgpack' ? (
        <JsonView json={text} />
      ) : (
        <pre class={format}>{isOneLine && format === 'text' ? printableLine(text) : text}</pre>
      )}
      {isCut && <small>This is only the beginning. “Copy” takes all of it.</small>}
    </section>
  )
}
