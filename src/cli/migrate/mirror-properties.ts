// Builds the properties file with which MirrorMaker 2 copies the topics of a migration from one cluster to the other. Each section's text
// becomes a comment in that file.
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { propertyLine } from '../kafka-client/java-properties.ts'
import { isSkippedByMirrorMaker, patternToRegex } from './selection.ts'

export interface MirrorCluster {
  /** MirrorMaker's name for the cluster. */
  readonly alias: string
  readonly bootstrap: string
  readonly brokers: number
  readonly security: ReadonlyMap<string, string>
}

export interface MirrorFlow {
  readonly source: MirrorCluster
  readonly target: MirrorCluster
  readonly topics: readonly string[]
  readonly excludedGroups: readonly string[]
  /** The absolute path at which MirrorMaker finds the secrets. */
  readonly secretsPath: string
}

type Section = readonly [comment: string, properties: Readonly<Record<string, string | number | boolean>>]

const SECRET_PROPERTY = /jaas\.config$|password|secret|passphrase|^ssl\.keystore\.key$/
const TASKS_MAX = 4

/** The Connect group that MirrorMaker's processes form on the target. */
export function mirrorGroupOf(sourceAlias: string): string {
  return `${sourceAlias}-mm2`
}

/** The topic on the target in which MirrorMaker keeps how far it has copied. */
export function mirrorOffsetsTopicOf(sourceAlias: string): string {
  return `mm2-offsets.${sourceAlias}.internal`
}

export function internalReplicationFactor(brokers: number): number {
  return Math.min(3, brokers)
}

/**
 * Returns the texts of two files. MirrorMaker stores its properties in a topic, so passwords and keys go into a separate file, to which the
 * properties only refer. `secrets` is null if there are none.
 */
export function mirrorProperties(flow: MirrorFlow): {
  readonly properties: string
  readonly secrets: string | null
} {
  const { source, target } = flow
  const secrets: string[] = []
  const connection = ({ alias, bootstrap, security }: MirrorCluster): Section => {
    const entries = [...security].map(([name, value]) => {
      const key = `${alias}.${name}`
      if (!SECRET_PROPERTY.test(name)) return [key, value] as const
      secrets.push(`${propertyLine(key, value)}\n`)
      return [key, `\${file:${flow.secretsPath}:${key}}`] as const
    })
    return [
      `The cluster "${alias}".`,
      { [`${alias}.bootstrap.servers`]: bootstrap, ...Object.fromEntries(entries) },
    ]
  }
  const sections: Section[] = [
    [
      `MirrorMaker 2 copies from ${source.alias} to ${target.alias}. Written by "vltava migrate".`,
      {
        clusters: `${source.alias},${target.alias}`,
        [`${source.alias}->${target.alias}.enabled`]: true,
        'plugin.discovery': 'service_load',
        'config.providers': 'file',
        'config.providers.file.class': 'org.apache.kafka.common.config.provider.FileConfigProvider',
      },
    ],
    connection(source),
    connection(target),
    ...selectionSections(flow),
    ...deliverySections(flow),
  ]
  const text = sections.map(([comment, properties]) =>
    [`# ${comment}`, ...Object.entries(properties).map(([key, value]) => propertyLine(key, value)), ''].join(
      '\n',
    ),
  )
  return { properties: text.join('\n'), secrets: secrets.length === 0 ? null : secrets.join('') }
}

function selectionSections({ source, target, topics, excludedGroups }: MirrorFlow): Section[] {
  const flow = `${source.alias}->${target.alias}`
  const renaming: Section = [
    'Even this policy puts the alias before a name that ends in "heartbeats", so take it off again.',
    {
      [`${flow}.transforms`]: 'keepName',
      [`${flow}.transforms.keepName.type`]: 'org.apache.kafka.connect.transforms.RegexRouter',
      [`${flow}.transforms.keepName.regex`]: `${source.alias}\\.(.*heartbeats)`,
      [`${flow}.transforms.keepName.replacement`]: '$1',
    },
  ]
  return [
    [
      'Only the planned topics, because MirrorMaker would create any other without the defaults of its brokers.',
      {
        [`${flow}.topics`]: topics
          .filter((name) => !isSkippedByMirrorMaker(name))
          .map(patternToRegex)
          .join(','),
        [`${flow}.topics.exclude`]: '__.*',
        [`${flow}.refresh.topics.interval.seconds`]: 30,
      },
    ],
    [
      'Topics keep their names.',
      { 'replication.policy.class': 'org.apache.kafka.connect.mirror.IdentityReplicationPolicy' },
    ],
    ...(topics.some((name) => name.endsWith('heartbeats')) ? [renaming] : []),
    [
      'Syncing would delete the configs that protect the copy, and would copy only some ACLs.',
      { [`${flow}.sync.topic.configs.enabled`]: false, [`${flow}.sync.topic.acls.enabled`]: false },
    ],
    [
      'Committed offsets are translated and committed on the target.',
      {
        [`${flow}.groups.exclude`]: excludedGroups.map(patternToRegex).join(','),
        [`${flow}.sync.group.offsets.enabled`]: true,
        [`${flow}.sync.group.offsets.interval.seconds`]: 5,
        [`${flow}.emit.checkpoints.interval.seconds`]: 5,
        [`${flow}.refresh.groups.interval.seconds`]: 30,
        [`${flow}.offset.lag.max`]: 100,
      },
    ],
    [
      'Nothing is written to the source.',
      {
        'emit.heartbeats.enabled': false,
        [`${flow}.heartbeats.replication.enabled`]: false,
        [`${flow}.offset-syncs.topic.location`]: 'target',
        [`${source.alias}.consumer.allow.auto.create.topics`]: false,
      },
    ],
  ]
}

function deliverySections({ source, target }: MirrorFlow): Section[] {
  const replicas = internalReplicationFactor(target.brokers)
  const internalTopics = [
    'checkpoints.topic',
    'heartbeats.topic',
    'offset-syncs.topic',
    'config.storage',
    'offset.storage',
    'status.storage',
  ]
  return [
    [
      'Every committed record is copied in order, and no record of an aborted transaction.',
      {
        [`${source.alias}.consumer.isolation.level`]: 'read_committed',
        [`${source.alias}.consumer.auto.offset.reset`]: 'earliest',
        [`${target.alias}.producer.enable.idempotence`]: true,
        [`${target.alias}.producer.acks`]: 'all',
        [`${target.alias}.producer.max.request.size`]: 2 * BATCH_ABSOLUTE_MAX_BYTES,
        [`${target.alias}.producer.compression.type`]: 'lz4',
        [`${target.alias}.producer.batch.size`]: 65_536,
        'tasks.max': TASKS_MAX,
      },
    ],
    [
      'After a crash, MirrorMaker repeats the records of this interval.',
      { [`${target.alias}.offset.flush.interval.ms`]: 5_000 },
    ],
    [
      "MirrorMaker's own topics, on the target.",
      {
        'replication.factor': replicas,
        ...Object.fromEntries(internalTopics.map((topic) => [`${topic}.replication.factor`, replicas])),
        'offset.storage.partitions': 1,
        'status.storage.partitions': 1,
      },
    ],
  ]
}
