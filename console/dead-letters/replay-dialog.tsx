import type { VNode } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import type { DeadLetterPosition, ReplayResult } from '../../src/client/browser.ts'
import { useClient } from '../app/client.ts'
import { FormDialog } from '../ui/dialog.tsx'
import { SelectField, TextField } from '../ui/inputs.tsx'

const DESTINATIONS = { group: 'The group that failed', source: 'The source topic, for every group' }

interface ReplayDialogProps {
  readonly topic: string
  /** null replays all pending letters. */
  readonly letter: DeadLetterPosition | null
  readonly onReplayed: (result: ReplayResult) => void
  readonly onClose: () => void
}

export function ReplayDialog({ topic, letter, onReplayed, onClose }: ReplayDialogProps): VNode {
  const { deadLetters } = useClient()
  const [destination, setDestination] = useState<keyof typeof DESTINATIONS>('group')
  // Not filled in from a letter, because naming a source confirms it.
  const [sourceTopic, setSourceTopic] = useState('')
  const [group, setGroup] = useState('')
  const source = { topic: sourceTopic.trim() || null, group: group || null }
  // A replay whose dialog is gone could not report its outcome, so it stops.
  const controller = useMemo(() => new AbortController(), [])
  useEffect(() => () => controller.abort(), [controller])
  const toSource = destination === 'source'
  return (
    <FormDialog
      title={
        letter
          ? `Replay letter ${letter.partition}/${letter.offset}`
          : `Replay all pending letters of ${topic}`
      }
      submit="Replay"
      isDangerous={toSource}
      onClose={onClose}
      onSubmit={() =>
        deadLetters
          .replay({ deadLetterTopic: topic, ...source, letter, toSource, signal: controller.signal })
          .then(onReplayed)
      }
    >
      <SelectField label="Deliver to" choices={DESTINATIONS} value={destination} onChange={setDestination} />
      <TextField
        label="Only from topic"
        placeholder="optional"
        value={sourceTopic}
        onChange={setSourceTopic}
      />
      <TextField label="Only of group" placeholder="optional" value={group} onChange={setGroup} />
      <p>
        {toSource
          ? 'Every group that reads the source topic gets the records again, including groups that have already processed them.'
          : 'The records go to the retry topic of the group that failed. No other group sees them.'}{' '}
        A replay cannot be undone.
      </p>
    </FormDialog>
  )
}
