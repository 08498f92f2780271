// Works out the configs that topics would have after a change of their own configs or of the cluster's topic defaults, and names the
// records that such a change can delete.
import {
  type ConfigMap,
  checkTopicConfigValue,
  isTiered,
  toConfigMap,
  topicConfigOf,
} from '../../../core/metadata/settings/topic-configs.ts'
import {
  checkedTopicDefault,
  configResolver,
  holdsState,
  isTopicDefault,
  type TopicDefaults,
} from '../../../core/metadata/settings/topic-defaults.ts'
import { type MetadataResponse, overridesOf } from '../../cluster/cluster-view.ts'
import { configText, withPlainNumbers } from '../../common/config-text.ts'
import type { Admin } from '../admin.ts'
import type { AlterConfigsOptions, ConfigDescription } from '../config-calls.ts'

export type ConfigChange = Pick<AlterConfigsOptions, 'set' | 'delete'>

export interface ChangedTopic {
  readonly topic: string
  readonly before: ConfigMap
  readonly after: ConfigMap
}

export async function withTopicChange(
  admin: Admin,
  topic: string,
  change: ConfigChange,
): Promise<ChangedTopic> {
  const described = await admin.describeConfigs(topic)
  const own = toConfigMap(described.filter(({ isDefault }) => !isDefault))
  const overrides = changed(own, change, checkTopicConfigValue)
  const before = toConfigMap(described)
  // A topic *holds state* if it has a key index and its retention does not wait for queues. Its description then does not show the
  // cluster's default retention, which applies once it no longer holds state.
  if (holdsState(own) && !holdsState(overrides)) {
    const resolve = configResolver(describedDefaults(await admin.brokers.describeConfigs(null)))
    return { topic, before, after: resolve({ name: topic, overrides }) }
  }
  // Each config as it would be without an override.
  const defaults = described.map(
    ({ name, value, defaultValue }) =>
      [name, own.has(name) || change.delete?.includes(name) ? defaultValue : value] as const,
  )
  return { topic, before, after: new Map([...defaults, ...overrides]) }
}

/** A topic whose configs the caller may not read counts as one without overrides. `unseen` stands for those that it may not even list. */
export async function withDefaultsChange(
  admin: Admin,
  change: ConfigChange,
): Promise<{ readonly topics: readonly ChangedTopic[]; readonly unseen: Omit<ChangedTopic, 'topic'> }> {
  const [settings, { topics }] = await Promise.all([
    admin.brokers.describeConfigs(null),
    admin.surveys.metadata(),
  ])
  const defaults = describedDefaults(settings)
  const dynamic = changed(defaults['all-brokers'], change, (name, value) =>
    isTopicDefault(name) ? checkedTopicDefault(name, value) : value,
  )
  const resolveOld = configResolver(defaults)
  const resolveNew = configResolver({ ...defaults, 'all-brokers': dynamic })
  const listed = topics.map((one) => {
    const topic = { name: one.name, overrides: overridesOf(one) }
    const before = withOldDefault({ oldDefaultRetention: oldDefaultRetention(one) }, resolveOld(topic))
    return { topic: one.name, before, after: resolveNew(topic) }
  })
  const plain = { name: '', overrides: new Map<string, string>() }
  return { topics: listed, unseen: { before: resolveOld(plain), after: resolveNew(plain) } }
}

/**
 * Reads the topic defaults, which are broker settings such as log.retention.hours, from the description of the settings of all brokers.
 * They have two layers: the dynamic values (`all-brokers`) take precedence over those in the brokers' own configuration (`node`). In the
 * description, `isDefault` means that no dynamic value is set, and `defaultValue` is the value without one, or '' if there is none.
 */
export function describedDefaults(settings: readonly ConfigDescription[]): TopicDefaults {
  const defaults = settings.filter(({ name }) => isTopicDefault(name))
  const withoutDynamic = defaults.filter(
    ({ name, source, defaultValue }) =>
      // The built-in retention is taken from the brokers, because it depends on their release.
      (source !== 'default' || name === 'log.retention.hours') && defaultValue !== '',
  )
  return {
    'all-brokers': toConfigMap(defaults.filter(({ isDefault }) => !isDefault)),
    node: new Map(withoutDynamic.map(({ name, defaultValue }) => [name, defaultValue])),
  }
}

/** The retention.ms of a topic that still has the default of the release that created it. */
export function oldDefaultRetention({ configs }: MetadataResponse['topics'][number]): string | undefined {
  return configs.find(({ name, isInherited }) => isInherited && name === 'retention.ms')?.value
}

/** The configs that the topic has now, given those that follow from its overrides and the cluster's defaults. */
export function withOldDefault(
  topic: { readonly oldDefaultRetention?: string | undefined },
  configs: ConfigMap,
): ConfigMap {
  return topic.oldDefaultRetention === undefined
    ? configs
    : new Map(configs).set('retention.ms', topic.oldDefaultRetention)
}

function changed(
  configs: ConfigMap,
  { set = {}, delete: deleted = [] }: ConfigChange,
  canonical: (name: string, value: string) => string,
): ConfigMap {
  const result = new Map([...configs].filter(([name]) => !deleted.includes(name)))
  for (const [name, value] of Object.entries(withPlainNumbers(set))) result.set(name, canonical(name, value))
  return result
}

/** One way in which a change loses records. A loss with none of the optional fields affects no stored record at once. */
export interface ConfigLoss {
  readonly warning: string
  /** Records above this age are deleted. */
  readonly retentionMs?: number | null
  /** The oldest records of a partition above this size are deleted. */
  readonly retentionBytes?: number | null
  /** Any record can be deleted, or those that are only in the object store. */
  readonly deletes?: 'any' | 'remote'
}

/** Both maps have the configs that are in effect, including the defaults of the cluster. */
export function configLosses(beforeConfigs: ConfigMap, afterConfigs: ConfigMap): readonly ConfigLoss[] {
  const before = topicConfigOf(beforeConfigs)
  const after = topicConfigOf(afterConfigs)
  const { retentionMs, retentionBytes } = after
  const isTighter = (limit: 'retentionMs' | 'retentionBytes'): boolean =>
    after.cleanupDeletes &&
    after[limit] !== null &&
    (!before.cleanupDeletes || after[limit] < (before[limit] ?? Infinity))
  const losses: readonly (ConfigLoss | false)[] = [
    isTighter('retentionMs') && {
      warning: `Records older than ${configText('retention.ms', String(retentionMs))} will be deleted.`,
      retentionMs,
    },
    isTighter('retentionBytes') && {
      warning: `The oldest records beyond ${configText('retention.bytes', String(retentionBytes))} in a partition will be deleted.`,
      retentionBytes,
    },
    before.retentionWaitsForQueues &&
      !after.retentionWaitsForQueues && {
        warning: 'Retention will no longer wait for queues, and can delete unfinished jobs.',
        ...(after.cleanupDeletes && { retentionMs, retentionBytes }),
      },
    after.cleanupCompacts &&
      !before.cleanupCompacts && {
        warning: 'Compaction will delete all but the latest record of each key, and new records need a key.',
        deletes: 'any',
      },
    after.cleanupCompacts &&
      before.cleanupCompacts &&
      after.minCompactionLagMs < before.minCompactionLagMs && {
        warning: 'Compaction will delete overwritten records sooner.',
        deletes: 'any',
      },
    isTiered(beforeConfigs) &&
      !isTiered(afterConfigs) && {
        warning: 'Records that are only in the object store will be deleted.',
        deletes: 'remote',
      },
    after.uncleanLeaderElection &&
      !before.uncleanLeaderElection && {
        warning: 'An unclean leader election can lose acknowledged records.',
      },
  ]
  return losses.filter((loss) => loss !== false)
}

export function recordLossWarnings(before: ConfigMap, after: ConfigMap): readonly string[] {
  return configLosses(before, after).map(({ warning }) => warning)
}

/** Whether the loss can concern records that the topic has now. */
export function affectsStoredRecords({ retentionMs, retentionBytes, deletes }: ConfigLoss): boolean {
  return (retentionMs ?? retentionBytes ?? deletes ?? null) !== null
}
