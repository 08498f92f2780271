import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { Receipt } from '../../src/client/browser.ts'
import { useClient } from '../app/client.ts'
import { Field, FormDialog } from '../ui/dialog.tsx'
import { plural } from '../ui/format.ts'
import { IntegerField, Select, SelectField, TextField } from '../ui/inputs.tsx'
import {
  type Draft,
  type DraftBytes,
  draftToRecord,
  failureMessage,
  type LineFormat,
  parsePasted,
  sendAll,
  withKey,
} from './logic/draft.ts'
import { SHOWN_HEADERS_MAX } from './logic/limits.ts'

const LINE_FORMATS = { values: 'A value', keyed: 'key:value', records: 'A record, as in a download' }
const EXAMPLES = {
  values: '{"total":12}',
  keyed: 'order-1:{"total":12}',
  records: '{"key":"order-1","value":"paid"}',
}

interface ProduceProps {
  readonly topic: string
  readonly initial: Draft
  readonly onSent: (receipts: readonly Receipt[]) => void
  readonly onClose: () => void
}

export function ProduceDialog({ topic, initial, onSent, onClose }: ProduceProps): VNode {
  const client = useClient()
  const [draft, setDraft] = useState(initial)
  const [isMany, setMany] = useState(false)
  const [pasted, setPasted] = useState('')
  const [format, setFormat] = useState<LineFormat>('values')
  const send = async (): Promise<void> => {
    const lines = isMany ? parsePasted(pasted, format) : null
    const outcomes = await sendAll(
      client,
      topic,
      lines?.map(({ record }) => record) ?? [draftToRecord(draft)],
    )
    const receipts = outcomes.flatMap((one) => (one.status === 'fulfilled' ? one.value : []))
    if (receipts.length > 0) onSent(receipts)
    const failure = failureMessage(outcomes)
    if (failure === null) return
    // Keep only the failed lines, so that a retry does not duplicate the delivered records.
    if (lines !== null)
      setPasted(lines.flatMap(({ line }, i) => (outcomes[i]!.status === 'rejected' ? line : [])).join('\n'))
    throw new Error(failure)
  }
  return (
    <FormDialog title={`Produce to ${topic}`} isWide submit="Send" onSubmit={send} onClose={onClose}>
      <div class="segments">
        <button type="button" aria-pressed={!isMany} onClick={() => setMany(false)}>
          One record
        </button>
        <button type="button" aria-pressed={isMany} onClick={() => setMany(true)}>
          Paste many
        </button>
      </div>
      {isMany ? (
        <>
          <SelectField<LineFormat>
            label="Each line is"
            choices={LINE_FORMATS}
            value={format}
            onChange={setFormat}
          />
          <Field label="Lines" hint="Each record gets the present time, and its partition by its key.">
            <textarea
              rows={10}
              wrap="off"
              spellcheck={false}
              placeholder={EXAMPLES[format]}
              value={pasted}
              onInput={(event) => setPasted(event.currentTarget.value)}
            />
          </Field>
        </>
      ) : (
        <DraftFields draft={draft} onChange={(part) => setDraft({ ...draft, ...part })} />
      )}
    </FormDialog>
  )
}

function DraftFields({
  draft,
  onChange,
}: {
  readonly draft: Draft
  readonly onChange: (part: Partial<Draft>) => void
}): VNode {
  const { headers } = draft
  return (
    <>
      <BytesField
        label="Key"
        none="No key"
        bytes={draft.key}
        onChange={(key) => onChange(withKey(draft, key))}
      />
      <BytesField
        label="Value"
        none="Tombstone"
        isLong
        bytes={draft.value}
        onChange={(value) => onChange({ value })}
      />
      {headers.slice(0, SHOWN_HEADERS_MAX).map((header, i) => (
        <div key={i} class="draft-row">
          <TextField
            label={`Header ${i + 1}`}
            placeholder="Name"
            value={header.key}
            onChange={(key) => onChange({ headers: headers.with(i, { ...header, key }) })}
          />
          <BytesField
            label={`Value of header ${i + 1}`}
            none="Null"
            bytes={header.value}
            onChange={(value) => onChange({ headers: headers.with(i, { ...header, value }) })}
          />
          <button
            type="button"
            aria-label={`Remove header ${i + 1}`}
            onClick={() => onChange({ headers: headers.toSpliced(i, 1) })}
          >
            Remove
          </button>
        </div>
      ))}
      {headers.length > SHOWN_HEADERS_MAX && (
        <small>
          The other {plural(headers.length - SHOWN_HEADERS_MAX, 'header')} will be sent unchanged.
        </small>
      )}
      <div>
        <button
          type="button"
          class="small"
          disabled={headers.length >= SHOWN_HEADERS_MAX}
          onClick={() => onChange({ headers: [...headers, { key: '', value: { text: '', as: 'text' } }] })}
        >
          Add a header
        </button>
      </div>
      <div class="row">
        <IntegerField
          label="Partition"
          whenEmpty="By the key"
          value={draft.partition}
          onChange={(partition) => onChange({ partition, isPartitionCopied: false })}
        />
      </div>
    </>
  )
}

interface BytesFieldProps {
  readonly label: string
  /** The label of the null option, such as "Tombstone". */
  readonly none: string
  readonly isLong?: boolean
  readonly bytes: DraftBytes
  readonly onChange: (bytes: DraftBytes) => void
}

function BytesField({ label, none, isLong, bytes, onChange }: BytesFieldProps): VNode {
  const isNull = bytes.as === 'null'
  const value = isNull ? '' : bytes.text
  const type = (text: string): void => onChange({ text, as: isNull ? 'text' : bytes.as })
  return (
    <div class="draft-bytes">
      {isLong ? (
        <Field label={label}>
          <textarea
            rows={7}
            spellcheck={false}
            value={value}
            onInput={(event) => type(event.currentTarget.value)}
          />
        </Field>
      ) : (
        <TextField label={label} value={value} onChange={type} />
      )}
      <Select<DraftBytes['as']>
        label={`${label}: format`}
        choices={{ text: 'Text', hex: 'Hex', null: none }}
        value={bytes.as}
        onChange={(as) => onChange({ ...bytes, as })}
      />
    </div>
  )
}
