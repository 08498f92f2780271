// The files that `vltava migrate` keeps in its directory: the properties with which MirrorMaker 2 copies the topics to Vltava or back to
// Kafka, the secrets that those refer to, and Vltava's end offsets at the time of `vltava migrate switch`.
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { retryWhileBusySync } from '../../io/storage/files/node-busy-files.ts'
import { formatKafkaAddress } from '../../model/broker-addresses.ts'
import { VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { propertyLine } from '../kafka-client/java-properties.ts'
import { expandHome } from '../terminal/secret-file.ts'
import { UsageError } from '../terminal/terminal.ts'
import { isSkippedByMirrorMaker, patternToRegex, type Selection, type Side, type Sides } from './sides.ts'

export const DEFAULT_DIRECTORY = 'vltava-migration'

const SECRETS_FILE = 'secrets.properties'
const SWITCH_FILE = 'switch.json'

interface SwitchPoint {
  readonly clusterId: string | null
  /** The end offset of each partition on Vltava, by `partitionName`. */
  readonly endOffsets: Readonly<Record<string, number>>
}

export class MigrationFiles {
  readonly #directory: string
  readonly #secretsPath: string

  constructor(directory: string) {
    this.#directory = expandHome(directory)
    // The properties refer to this file, and a colon would end the path in such a reference. Java finds a Windows path without its drive
    // too.
    this.#secretsPath = resolve(this.#directory, SECRETS_FILE).replace(/^[A-Za-z]:/, '')
    if (directory === '' || /[:}]/.test(this.#secretsPath))
      throw new UsageError(
        '--dir: must name a directory without ":" or "}" in its path, which MirrorMaker cannot refer to',
      )
  }

  /** Writes MirrorMaker's properties and secrets for a copy from `source` to `target`. Returns the path of the properties. */
  writeMirror({ source, target }: Sides, topics: readonly string[], { excludedGroups }: Selection): string {
    const { properties, secrets } = mirrorProperties({
      source: toMirrorCluster(source),
      target: toMirrorCluster(target),
      topics,
      excludedGroups,
      secretsPath: this.#secretsPath,
    })
    if (secrets !== null) this.#write(SECRETS_FILE, secrets)
    return this.#write(mirrorFileTo(target), properties)
  }

  /**
   * Renames the properties file, so that MirrorMaker cannot be restarted with it. With both directions running, records would circle
   * forever.
   */
  retireMirror({ target }: Sides): void {
    const path = join(this.#directory, mirrorFileTo(target))
    if (existsSync(path)) renameSync(path, `${path}.done`)
  }

  writeSwitchPoint(point: SwitchPoint): void {
    this.#write(SWITCH_FILE, `${JSON.stringify(point)}\n`)
  }

  /** The end offsets at the switch. Empty if there has been no switch to this cluster. */
  readSwitchOffsets(clusterId: string | null): ReadonlyMap<string, number> {
    const path = join(this.#directory, SWITCH_FILE)
    if (!existsSync(path)) return new Map()
    try {
      const point = JSON.parse(readFileSync(path, 'utf8')) as SwitchPoint
      return new Map(point.clusterId === clusterId ? Object.entries(point.endOffsets) : [])
    } catch (error) {
      throw new UsageError(
        `--dir: ${path} cannot be read (${(error as Error).message}); restore or delete it`,
      )
    }
  }

  /** Replaces the file in one step, with one that only its owner may read. */
  #write(name: string, text: string): string {
    const path = join(this.#directory, name)
    try {
      mkdirSync(this.#directory, { recursive: true })
      rmSync(`${path}.tmp`, { force: true })
      writeFileSync(`${path}.tmp`, text, { mode: 0o600, flag: 'wx' })
      retryWhileBusySync(() => renameSync(`${path}.tmp`, path))
      return path
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      throw new VltavaError(
        'STORAGE_ERROR',
        `${path} cannot be written (${code}); name another directory with --dir.`,
      )
    }
  }
}

function mirrorFileTo({ alias }: Side): string {
  return `to-${alias}.properties`
}

function toMirrorCluster({ alias, cluster, brokerCount }: Side): MirrorCluster {
  const { bootstrap, javaProperties } = cluster.endpoint
  return {
    alias,
    bootstrap: bootstrap.map(formatKafkaAddress).join(','),
    brokers: brokerCount,
    security: javaProperties,
  }
}

interface MirrorCluster {
  /** MirrorMaker's name for the cluster. */
  readonly alias: string
  readonly bootstrap: string
  readonly brokers: number
  readonly security: ReadonlyMap<string, string>
}

interface MirrorFlow {
  readonly source: MirrorCluster
  readonly target: MirrorCluster
  readonly topics: readonly string[]
  readonly excludedGroups: readonly string[]
  /** The absolute path at which MirrorMaker finds the secrets. */
  readonly secretsPath: string
}

/** The comment is written into the file. */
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
