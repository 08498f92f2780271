// The buttons of a queue's page. Each opens a dialog, which says what will happen and shows the error if it does not.
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { QueueDescription } from '../../src/client/browser.ts'
import type { AclOperation } from '../../src/model/acls.ts'
import { SHORT_TIMEOUT } from '../app/client.ts'
import { navigate } from '../app/route.ts'
import { ConfirmDialog, FormDialog } from '../ui/dialog.tsx'
import { plural } from '../ui/format.ts'
import { QueueResetDialog } from './queue-reset-dialog.tsx'
import { useQueueAdmin } from './use-queue-admin.ts'

interface DialogProps {
  readonly description: QueueDescription
  /** The topics whose jobs the user may retry, purge and reset. */
  readonly topics: readonly string[]
  /** Receives the outcome in a sentence, unless the page shows it anyway. */
  readonly onDone: (outcome: string | null) => void
  readonly onClose: () => void
}

const DIALOGS = {
  Pause: PauseDialog,
  Resume: ResumeDialog,
  'Retry all': RetryDialog,
  Purge: PurgeDialog,
  Reset: QueueResetDialog,
  Delete: DeleteDialog,
} as const

type Action = keyof typeof DIALOGS

export function QueueActions({
  may,
  ...props
}: Omit<DialogProps, 'onClose'> & { readonly may: (operation: AclOperation) => boolean }): VNode {
  const [open, setOpen] = useState<Action | null>(null)
  const button = (action: Action, tone = ''): VNode => (
    <button type="button" class={tone} onClick={() => setOpen(action)}>
      {action}…
    </button>
  )
  const Dialog = open && DIALOGS[open]
  return (
    <>
      {may('alter-configs') && (props.description.isPaused ? button('Resume', 'primary') : button('Pause'))}
      {topicsInBackoff(props).length > 0 && button('Retry all')}
      {props.topics.length > 0 && button('Reset')}
      {props.topics.length > 0 && button('Purge', 'danger')}
      {may('delete') && button('Delete', 'danger')}
      {Dialog && <Dialog {...props} onClose={() => setOpen(null)} />}
    </>
  )
}

function topicsInBackoff({
  description,
  topics,
}: Pick<DialogProps, 'description' | 'topics'>): readonly string[] {
  return description.topics.flatMap(({ topic, backoff }) =>
    backoff > 0 && topics.includes(topic) ? [topic] : [],
  )
}

function PauseDialog({ description, onDone, onClose }: DialogProps): VNode {
  const admin = useQueueAdmin()
  const pause = (): Promise<void> => admin.pause(description.queue).then(() => onDone(null))
  return (
    <FormDialog title="Pause the queue" submit="Pause" onSubmit={pause} onClose={onClose}>
      <p>
        Workers finish the jobs that they hold, and get no more until you resume the queue. Producers can
        still send jobs.
      </p>
    </FormDialog>
  )
}

function ResumeDialog({ description, onDone, onClose }: DialogProps): VNode {
  const admin = useQueueAdmin()
  const resume = (): Promise<void> =>
    admin.resume(description.queue, SHORT_TIMEOUT).then(() => onDone('The queue is resumed.'))
  return (
    <FormDialog title="Resume the queue" submit="Resume" onSubmit={resume} onClose={onClose}>
      <p>Workers get the waiting jobs again.</p>
    </FormDialog>
  )
}

function RetryDialog(props: DialogProps): VNode {
  const admin = useQueueAdmin()
  const [topics] = useState(() => topicsInBackoff(props))
  const retry = async (): Promise<void> => {
    let count = 0
    for (const topic of topics)
      count += (await admin.retry(props.description.queue, { topic, ...SHORT_TIMEOUT })).retried
    props.onDone(`Ended the backoff of ${plural(count, 'job')}.`)
  }
  return (
    <FormDialog title="Retry the jobs in backoff" submit="Retry now" onSubmit={retry} onClose={props.onClose}>
      <p>
        All jobs of {topics.join(', ')} that are in backoff become due at once. Each uses up an attempt if it
        fails again, so fix the cause first.
      </p>
    </FormDialog>
  )
}

function PurgeDialog({ description, topics, onDone, onClose }: DialogProps): VNode {
  const { queue } = description
  const admin = useQueueAdmin()
  const purge = async (field: (name: string) => string): Promise<void> => {
    const includeBackoff = field('backoff') !== ''
    const notes: string[] = []
    let count = 0
    for (const topic of topics) {
      const { purged, warnings } = await admin
        .purge(queue, { topic, includeBackoff })
        .catch((cause: Error) => {
          throw count === 0
            ? cause
            : new Error(`${cause.message} Jobs cancelled in other topics: ${count}.`, { cause })
        })
      count += purged
      notes.push(...warnings)
    }
    if (description.hidesTopics || topics.length < description.topics.length)
      notes.push('The jobs of topics that you may not read are left.')
    onDone(printableLine([`Cancelled ${plural(count, 'job')}.`, ...notes].join(' ')))
  }
  return (
    <ConfirmDialog title="Purge the queue" name={queue} submit="Purge" onSubmit={purge} onClose={onClose}>
      This cancels all waiting jobs of {topics.join(', ')} in this queue. Running and delayed jobs stay.
      <label class="row purge-choice">
        <input type="checkbox" name="backoff" /> Also cancel the jobs in backoff
      </label>
    </ConfirmDialog>
  )
}

function DeleteDialog({ description: { queue, isPaused, isPinned }, onClose }: DialogProps): VNode {
  const admin = useQueueAdmin()
  const remove = (): Promise<void> => admin.delete(queue, SHORT_TIMEOUT).then(() => navigate(['queues']))
  return (
    <ConfirmDialog title="Delete the queue" name={queue} submit="Delete" onSubmit={remove} onClose={onClose}>
      The queue forgets which jobs are finished, and retention no longer waits for it. A new queue of this
      name delivers all records again. Stop its workers first.
      {isPaused && ' The pause stays, and applies to that new queue.'}
      {isPinned && ' The pin stays, and applies to that new queue.'}
    </ConfirmDialog>
  )
}
