import type { VNode } from 'preact'
import { printableLine } from '../../src/base/display.ts'
import type { Admin } from '../../src/client/browser.ts'
import {
  newTopicConfigFromInput,
  requireUnit,
  throwWithReadableRange,
} from '../../src/client/common/config-text.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../src/model/limits.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { navigate } from '../app/route.ts'
import { ConfirmDialog, Field, FormDialog } from '../ui/dialog.tsx'
import { useTopicReaders } from './topic-readers.ts'

const DELETE_CONCURRENCY = 16
const NAMED_READERS_MAX = 5

export interface TopicDialogProps {
  readonly topic: string
  readonly partitions: number
  readonly replicationFactor: number
  readonly onClose: () => void
  readonly onChanged: () => void
}

export function CreateTopic({ onClose }: Pick<TopicDialogProps, 'onClose'>): VNode {
  const { admin } = useClient()
  const create = async (field: (name: string) => string): Promise<void> => {
    const name = field('name').trim()
    await admin
      .createTopic({
        name,
        partitions: Number(field('partitions')),
        replicationFactor: field('replicas') === '' ? null : Number(field('replicas')),
        queue: field('queue') !== '',
        keyIndex: field('keyIndex') !== '',
        configs: parseConfigs(field('settings')),
      })
      .catch(throwWithReadableRange)
    navigate(['topics', name])
  }
  return (
    <FormDialog title="Create a topic" submit="Create" onSubmit={create} onClose={onClose}>
      <Field label="Name">
        <input name="name" required autocomplete="off" autocapitalize="off" />
      </Field>
      <Field label="Partitions" hint="A group needs one for each member that reads.">
        <input
          name="partitions"
          type="number"
          required
          min={1}
          max={PARTITIONS_PER_TOPIC_MAX}
          defaultValue="1"
        />
      </Field>
      <Field label="Replicas">
        <input name="replicas" type="number" min={1} placeholder="3, or as many as there are brokers" />
      </Field>
      <label class="check">
        <input type="checkbox" name="queue" /> Job queue: retention waits for unfinished jobs
      </label>
      <label class="check">
        <input type="checkbox" name="keyIndex" /> Key index: lookups, conditional appends and ids. It is
        permanent, and fixes the partition count.
      </label>
      <Field
        label="Settings"
        hint="Optional, one on each line. Durations and sizes need units: retention.ms=7d."
      >
        <textarea name="settings" rows={2} placeholder="cleanup.policy=compact" />
      </Field>
    </FormDialog>
  )
}

function parseConfigs(text: string): Record<string, string> {
  const lines = text.split('\n').filter((line) => line.trim() !== '')
  return Object.fromEntries(
    lines.map((line) => {
      const at = line.indexOf('=')
      if (at < 1) throw new Error(`Write a setting as name=value, not as “${line}”.`)
      const name = line.slice(0, at).trim()
      const typed = line.slice(at + 1)
      requireUnit(name, typed)
      return [name, newTopicConfigFromInput(name, typed)]
    }),
  )
}

export function AddPartitions({ topic, partitions, onClose, onChanged }: TopicDialogProps): VNode {
  const { admin } = useClient()
  return (
    <FormDialog
      title={`Add partitions to ${topic}`}
      submit="Add"
      onClose={onClose}
      onSubmit={(field) =>
        admin
          .createPartitions(topic, Number(field('total')), { allowReordering: field('reorder') !== '' })
          .then(onChanged)
      }
    >
      <p>
        Partitions cannot be removed again. New records of a key may go to another partition than its earlier
        ones.
      </p>
      <Field label="New total" hint={`The topic has ${partitions} now.`}>
        <input
          name="total"
          type="number"
          required
          min={partitions + 1}
          max={PARTITIONS_PER_TOPIC_MAX}
          defaultValue={String(partitions + 1)}
        />
      </Field>
      <label class="row">
        <input type="checkbox" name="reorder" /> Allow jobs of ordered queues to overtake unfinished ones
      </label>
    </FormDialog>
  )
}

export function EmptyTopic({ topic, onClose, onChanged }: TopicDialogProps): VNode {
  const { admin } = useClient()
  return (
    <ConfirmDialog
      title={`Empty ${topic}`}
      name={topic}
      submit="Delete all records"
      onClose={onClose}
      onSubmit={() => deleteAllRecords(admin, topic).finally(onChanged)}
    >
      This deletes all records for good, up to the oldest open transaction if there is one. The topic, its
      settings and its pending timers stay. <Readers topic={topic} />
    </ConfirmDialog>
  )
}

/** Reads all end offsets first, so that an offline partition fails before anything is deleted, and newer records are kept. */
async function deleteAllRecords(admin: Admin, topic: string): Promise<void> {
  const ends = await admin.listOffsets({ topic, at: 'end', ...SHORT_TIMEOUT })
  const left = [...ends].filter(([, { logStartOffset, highWatermark }]) => logStartOffset < highWatermark)
  while (left.length > 0) {
    const some = left.splice(0, DELETE_CONCURRENCY)
    await Promise.all(
      some.map(([partition, { highWatermark }]) =>
        admin.deleteRecords({ topic, partition, before: highWatermark }),
      ),
    )
  }
}

export function DeleteTopic({ topic, onClose }: TopicDialogProps): VNode {
  const { admin } = useClient()
  return (
    <ConfirmDialog
      title={`Delete ${topic}`}
      name={topic}
      submit="Delete the topic"
      onClose={onClose}
      onSubmit={() => admin.deleteTopic(topic).then(() => navigate(['topics']))}
    >
      This deletes the topic and all its records for good, with its pending timers and its data in tiered
      storage. <Readers topic={topic} />
    </ConfirmDialog>
  )
}

/** Names the groups and queues that a deletion affects. */
function Readers({ topic }: { readonly topic: string }): VNode {
  const { value, error } = useTopicReaders(topic)
  if (value === null)
    return <span>{error === null ? 'Checking who reads it…' : 'Who reads it is unknown.'}</span>
  const names = [
    ...value.queues.map(({ groupId }) => `queue ${groupId}`),
    ...value.groups.map(({ group }) => `group ${group}`),
  ]
  const more = names.length > NAMED_READERS_MAX ? ` and ${names.length - NAMED_READERS_MAX} more` : ''
  const readers = printableLine(names.slice(0, NAMED_READERS_MAX).join(', ')) + more
  return (
    <strong class="name">
      {names.length > 0 && `It is read by ${readers}.`} {value.gap}
    </strong>
  )
}
