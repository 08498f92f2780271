import { Fragment, type VNode } from 'preact'
import { useCallback, useState } from 'preact/hooks'
import type { TopicHealthSnapshot } from '../../src/client/admin/cluster-summary-admin.ts'
import { describeKeyCheck } from '../../src/model/key-check.ts'
import { hasDeadLetterPrefix } from '../../src/model/queues/dead-letter-format.ts'
import { isInternalTopicName } from '../../src/model/topic-name.ts'
import { useClient } from '../app/client.ts'
import { useFreshness } from '../app/freshness.tsx'
import { type KeyIndexState, useKeyIndex } from '../app/key-index.ts'
import { type AllowedOperation, useOperations, usePermissions } from '../app/permissions.ts'
import { usePoll } from '../app/poll.ts'
import { href } from '../app/route.ts'
import { DeadLettersView } from '../dead-letters/dead-letters-view.tsx'
import { RecordsView } from '../records/records-view.tsx'
import { TimersView } from '../timers/timers-view.tsx'
import { Badge, Page } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { Tabs } from '../ui/tabs.tsx'
import { Activity } from './activity.tsx'
import { useIsCompactOnly } from './compact-only.ts'
import { TopicConfigs } from './configs.tsx'
import { Partitions } from './partitions.tsx'
import { ChangeReplicas } from './replicas-dialog.tsx'
import { AddPartitions, DeleteTopic, EmptyTopic } from './topic-dialogs.tsx'

const TABS = [
  { path: 'dead-letters', label: 'Dead letters', needsOneOf: ['read'], View: DeadLettersView },
  { path: 'records', label: 'Records', needsOneOf: ['read', 'write'], View: RecordsView },
  { path: 'activity', label: 'Activity', needsOneOf: ['describe'], View: Activity },
  { path: 'timers', label: 'Timers', needsOneOf: ['describe'], View: TimersView },
  { path: 'partitions', label: 'Partitions', needsOneOf: ['describe'], View: Partitions },
  { path: 'settings', label: 'Settings', needsOneOf: ['describe-configs'], View: TopicConfigs },
] as const

const ACTIONS = [
  { label: 'Add partitions', needs: 'alter', Dialog: AddPartitions },
  { label: 'Change replicas', needs: 'alter-cluster', Dialog: ChangeReplicas },
  { label: 'Empty', needs: 'delete', Dialog: EmptyTopic },
  { label: 'Delete', needs: 'delete-topic', Dialog: DeleteTopic },
] as const

type Action = (typeof ACTIONS)[number]

export function TopicPage({
  topic,
  tab,
}: {
  readonly topic: string
  readonly tab: string | undefined
}): VNode {
  const { surveys } = useClient().admin
  const polled = usePoll(useCallback((last: TopicHealthSnapshot | null) => surveys.topics(last), [surveys]))
  const found = polled.value?.topics.find(({ name }) => name === topic)
  const { hasKeyIndex, keyCheck } = useKeyIndex(topic, found?.topicId)
  const allowed = useOperations('topic', topic) ?? []
  const [action, setAction] = useState<Action | null>(null)
  const [changes, setChanges] = useState(0)
  const onChanged = (): void => {
    polled.refresh()
    setChanges((count) => count + 1)
  }
  // The records view links to the tab of a dead-letter topic with another name.
  const hasDeadLetters = hasDeadLetterPrefix(topic) || tab === 'dead-letters'
  const tabs = TABS.filter(
    ({ path, needsOneOf }) =>
      (path !== 'dead-letters' || hasDeadLetters) &&
      (path !== 'timers' || !isInternalTopicName(topic)) &&
      needsOneOf.some((operation) => allowed.includes(operation)),
  )
  const shown = tabs.find(({ path }) => path === tab) ?? tabs[0]
  const buttons = found && <Actions {...{ topic, allowed, hasKeyIndex }} onChoose={setAction} />
  const content = (): VNode =>
    found === undefined ? (
      <Empty title="No such topic">
        It does not exist, or you may not see it. <a href={href(['topics'])}>See all topics</a>
      </Empty>
    ) : (
      // Keyed by topic id, so that a recreated topic of the same name inherits no UI state, such as a typed confirmation.
      <Fragment key={found.topicId}>
        <KeyIndexNote topic={topic} hasKeyIndex={hasKeyIndex} keyCheck={keyCheck} />
        <Tabs
          label="Topic"
          base={['topics', topic]}
          tabs={Object.fromEntries(tabs.map(({ path, label }) => [path, label]))}
          current={shown?.path ?? ''}
        />
        {shown && <shown.View key={changes} topic={topic} />}
        {action && (
          <action.Dialog
            topic={topic}
            partitions={found.partitions}
            replicationFactor={found.replicationFactor}
            onChanged={onChanged}
            onClose={() => setAction(null)}
          />
        )}
      </Fragment>
    )
  return (
    <Page title={topic} parent={{ label: 'Topics', href: href(['topics']) }} actions={buttons}>
      <Loaded polled={polled}>{content}</Loaded>
    </Page>
  )
}

/** The buttons that the user's ACLs allow. Those that the cluster would refuse for another reason are disabled. */
function Actions(props: {
  readonly topic: string
  readonly allowed: readonly AllowedOperation[]
  readonly hasKeyIndex: boolean
  readonly onChoose: (action: Action) => void
}): VNode {
  const { topic, allowed } = props
  const mayAlterCluster = usePermissions().cluster.includes('alter')
  const { isStale } = useFreshness()
  const isCompactOnly = useIsCompactOnly(topic, allowed.includes('delete'))
  const obstacle = ({ Dialog }: Action): string | undefined => {
    // The leaders delete records, and every other action needs the controller.
    if (Dialog === EmptyTopic)
      return isCompactOnly ? 'First set cleanup.policy to compact,delete.' : undefined
    if (Dialog === AddPartitions && props.hasKeyIndex) return 'The topic has a key index.'
    return isStale ? 'No controller is active.' : undefined
  }
  const offered = ACTIONS.filter(({ needs }) =>
    needs === 'alter-cluster' ? mayAlterCluster : !isInternalTopicName(topic) && allowed.includes(needs),
  )
  return (
    <>
      {offered.map((one) => (
        <button
          key={one.label}
          type="button"
          class={one.needs.startsWith('delete') ? 'danger' : ''}
          disabled={obstacle(one) !== undefined}
          title={obstacle(one)}
          onClick={() => props.onChoose(one)}
        >
          {one.label}
        </button>
      ))}
    </>
  )
}

function KeyIndexNote({
  topic,
  hasKeyIndex,
  keyCheck,
}: KeyIndexState & { readonly topic: string }): VNode | null {
  if (keyCheck !== undefined) return <p class="muted">{describeKeyCheck(topic, keyCheck)}</p>
  if (!hasKeyIndex) return null
  return (
    <p class="muted">
      <Badge tone="plain">Key index</Badge> Each key stays in one partition, so this topic cannot get more
      partitions. It cannot be tiered.
    </p>
  )
}
