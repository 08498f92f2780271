// What a migration covers: its two "sides", and the selection of their topics and groups. The source side is Kafka and the target side is
// Vltava, unless --back swaps them. Vltava too is reached through its Kafka listener, as MirrorMaker will reach it.
import type { Command } from 'commander'
import { describeClusterApi } from '../../formats/kafka-wire/apis/metadata.ts'
import { parseServerUrl } from '../../io/net/server-address.ts'
import { formatKafkaAddress } from '../../model/broker-addresses.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  type Endpoint,
  type EndpointNames,
  resolveEndpoint,
  SASL_MECHANISMS,
} from '../kafka-client/endpoint.ts'
import { KafkaCluster, type TopicMetadata } from '../kafka-client/kafka-cluster.ts'
import {
  bootstrapOption,
  type CommonOptions,
  resolveTarget,
  withClient,
  withConnectionOptions,
} from '../terminal/client-options.ts'
import { applyProfile } from '../terminal/profiles.ts'
import { expandHome, readPassword, readToken } from '../terminal/secret-file.ts'
import { readClientTls, resolveAuth, resolveTls } from '../terminal/security-options.ts'
import { envVar, type Terminal, UsageError } from '../terminal/terminal.ts'
import { splitCommas } from '../terminal/text-options.ts'

export interface SideOptions extends CommonOptions {
  readonly from?: string
  readonly fromConfig?: string
  readonly fromTls?: boolean
  readonly fromCa?: string
  readonly fromCert?: string
  readonly fromKey?: string
  readonly fromUser?: string
  readonly fromPasswordFile?: string
  readonly fromSaslMechanism?: string
  readonly fromTokenFile?: string
  readonly to?: string
  readonly toConfig?: string
  /** Swaps the sides. */
  readonly back?: boolean
}

export interface Side {
  readonly alias: 'kafka' | 'vltava'
  readonly cluster: KafkaCluster
  /** The brokers that can take replicas. */
  readonly brokerCount: number
}

export interface Sides {
  readonly source: Side
  readonly target: Side
}

export const KAFKA_NAMES: EndpointNames = {
  cluster: 'Kafka',
  bootstrap: '--from',
  config: '--from-config',
  ca: '--from-ca',
  cert: '--from-cert',
  user: '--from-user',
  tokenFile: '--from-token-file',
}
const VLTAVA_NAMES: EndpointNames = {
  cluster: 'Vltava',
  bootstrap: '--to',
  config: '--to-config',
  ca: '--ca',
  cert: '--tls-cert',
  user: '--user',
  tokenFile: '--token-file',
}

export function withSideOptions(command: Command): Command {
  command
    .option('--from <servers>', "Kafka's bootstrap servers, as host:port, comma-separated")
    .option(
      '--from-config <file>',
      "a Java client.properties with Kafka's TLS and SASL settings; the other options override it",
    )
    .option('--from-tls', "use TLS for Kafka, and trust the system's CAs")
    .option('--from-ca <file>', 'use TLS for Kafka, and trust the CA in this PEM file')
    .option('--from-cert <file>', 'a PEM file with the client certificate for Kafka')
    .option('--from-key <file>', 'a PEM file with the private key of that certificate')
    .option('--from-user <name>', 'authenticate to Kafka as this user')
    .option('--from-password-file <file>', 'a file with the password of that user')
    .option('--from-sasl-mechanism <name>', `one of ${SASL_MECHANISMS.join(', ')} (default: SCRAM-SHA-256)`)
    .option('--from-token-file <file>', 'authenticate to Kafka with the OAUTHBEARER token in this file')
    .option(
      '--to <servers>',
      "Vltava's Kafka listeners, as host:port (default: those that the brokers of --bootstrap have)",
    )
    .option(
      '--to-config <file>',
      'a Java client.properties for those listeners; the connection options override it',
    )
  return withConnectionOptions(command)
}

export async function withSides<T>(
  options: SideOptions,
  terminal: Terminal,
  task: (sides: Sides) => Promise<T>,
): Promise<T> {
  const endpoints = {
    kafka: await kafkaEndpoint(options, terminal),
    vltava: await vltavaEndpoint(options, terminal),
  }
  const kafkaCluster = new KafkaCluster(endpoints.kafka, terminal.interrupted)
  const vltavaCluster = new KafkaCluster(endpoints.vltava, terminal.interrupted)
  try {
    await kafkaCluster.refresh()
    await vltavaCluster.refresh()
    const kafka: Side = {
      alias: 'kafka',
      cluster: kafkaCluster,
      brokerCount: kafkaCluster.metadata.brokers.size,
    }
    const vltava: Side = {
      alias: 'vltava',
      cluster: vltavaCluster,
      brokerCount: await countOrdinaryBrokers(vltavaCluster),
    }
    if (kafka.cluster.metadata.clusterId === vltava.cluster.metadata.clusterId)
      throw new UsageError(
        '--from names the same cluster as the target; give the address of the Kafka cluster',
      )
    return await task(
      options.back === true ? { source: vltava, target: kafka } : { source: kafka, target: vltava },
    )
  } finally {
    kafkaCluster.close()
    vltavaCluster.close()
  }
}

/** Unlike Metadata, DescribeCluster leaves out the standbys. */
async function countOrdinaryBrokers(cluster: KafkaCluster): Promise<number> {
  const { brokers } = await cluster.retrying(() => cluster.send(null, [describeClusterApi, 0, 0], {}))
  return brokers.length
}

async function kafkaEndpoint(options: SideOptions, terminal: Terminal): Promise<Endpoint> {
  const {
    fromUser: user,
    fromPasswordFile,
    fromTokenFile,
    fromCa: ca = null,
    fromCert: cert = null,
    fromKey: key = null,
  } = options
  if ((user === undefined) !== (fromPasswordFile === undefined))
    throw new UsageError('--from-user and --from-password-file belong together; give both')
  if (user !== undefined && fromTokenFile !== undefined)
    throw new UsageError('--from-user and --from-token-file are two ways to authenticate; give one')
  const hasTls = options.fromTls === true || (ca ?? cert ?? key) !== null
  const tlsNames = { ca: '--from-ca', cert: '--from-cert', key: '--from-key' }
  const passwordFile = { path: expandHome(fromPasswordFile ?? ''), source: '--from-password-file' }
  const tokenFile = { path: expandHome(fromTokenFile ?? ''), source: '--from-token-file' }
  return resolveEndpoint(
    {
      bootstrap: options.from,
      configFile: options.fromConfig,
      tls: hasTls ? await readClientTls({ ca, cert, key }, tlsNames) : undefined,
      mechanism: options.fromSaslMechanism,
      login: user === undefined ? undefined : { user, password: await readPassword(passwordFile, terminal) },
      token:
        fromTokenFile === undefined
          ? undefined
          : { path: tokenFile.path, read: () => readToken(tokenFile, terminal) },
    },
    KAFKA_NAMES,
  )
}

/**
 * The addresses come from --to or --to-config, or else from the brokers. TLS and credentials come from the usual connection options. The
 * native `bootstrap` only helps to choose the TLS settings; '-' stands for none.
 */
async function vltavaEndpoint(flags: SideOptions, terminal: Terminal): Promise<Endpoint> {
  const isNamed = (flags.to ?? flags.toConfig) !== undefined
  // A profile is a saved address with its credentials. With --to or --to-config, a profile is used only if --profile names it, so that its
  // credentials do not go to another address by accident.
  const { bootstrap, chosen } =
    isNamed && flags.profile === undefined
      ? { bootstrap: bootstrapOption(flags) ?? '-', chosen: null }
      : resolveTarget(flags, terminal)
  const { options, env } =
    chosen === null ? { options: flags, env: terminal.env } : applyProfile(chosen, flags, terminal)
  if (options.clusterSecretFile !== undefined)
    throw new UsageError(
      "Vltava's Kafka listener does not accept the cluster secret; give --user with --password-file",
    )
  const tls =
    (await resolveTls(options, { ...terminal, env }, bootstrap)) ??
    (/^wss:/i.test(bootstrap) ? {} : undefined)
  const auth = await resolveAuth(options, { ...terminal, env })
  const tokenPath = expandHome(options.tokenFile ?? envVar({ env }, 'VLTAVA_TOKEN_FILE') ?? '')
  const credentials =
    auth === null || 'user' in auth
      ? { login: auth ?? undefined, mechanism: auth?.mechanism }
      : {
          token: {
            path: tokenPath,
            read: async () => (typeof auth.token === 'string' ? auth.token : await auth.token()),
          },
        }
  const addresses = isNamed ? flags.to : await findKafkaListeners(flags, terminal)
  return resolveEndpoint(
    { bootstrap: addresses, configFile: flags.toConfig, tls, ...credentials },
    VLTAVA_NAMES,
  )
}

/** The addresses of Vltava's Kafka listeners. The native protocol does not list them, so they are derived from the brokers' settings. */
function findKafkaListeners(options: SideOptions, terminal: Terminal): Promise<string> {
  return withClient(
    options,
    terminal,
    async ({ admin }) => {
      const { brokers, reachableBrokers } = await admin.describeCluster()
      const addresses: string[] = []
      for (const { brokerId, url } of brokers.filter(
        (one) => !one.isStandby && (reachableBrokers?.includes(one.brokerId) ?? true),
      )) {
        const settings = new Map(
          (await admin.brokers.describeConfigs(brokerId)).map(({ name, value }) => [name, value]),
        )
        const port =
          Number(settings.get('kafka.advertised.port')) || Number(settings.get('kafka.listener.port'))
        const host = settings.get('kafka.advertised.host') || parseServerUrl(url).host
        if (port > 0) addresses.push(formatKafkaAddress({ host, port }))
      }
      if (addresses.length > 0) return addresses.join(',')
      throw new UsageError(
        'no broker of the target has a fixed kafka.listener.port; name its Kafka listeners with --to',
      )
    },
    { warnsOfStaleMetadata: false },
  )
}

export interface SelectionOptions {
  readonly topics?: readonly string[]
  readonly excludeTopics?: readonly string[]
  readonly excludeGroups?: readonly string[]
}

/** Patterns are names in which `*` stands for any text. */
export interface Selection {
  readonly topics: readonly string[]
  readonly excludedTopics: readonly string[]
  readonly excludedGroups: readonly string[]
}

/** The topics of the brokers and of MirrorMaker, which mean nothing on another cluster. */
const SYSTEM_TOPIC =
  /^(__(consumer_offsets|transaction_state|share_group_state|remote_log_metadata|vltava.*)|mm2.*\.internal|.*\.checkpoints\.internal)$/
/** MirrorMaker creates such an empty topic beside the copy of one whose name ends in "heartbeats". */
const RENAMED_TOPIC = /^(?:kafka|vltava)\.(.*heartbeats)$/

export function parseSelection({
  topics = ['*'],
  excludeTopics,
  excludeGroups,
}: SelectionOptions): Selection {
  const selection = {
    topics: splitCommas(topics),
    excludedTopics: splitCommas(excludeTopics),
    excludedGroups: splitCommas(excludeGroups),
  }
  if (Object.values(selection).flat().includes(''))
    throw new UsageError('--topics, --exclude-topics and --exclude-groups take names that are not empty')
  return { ...selection, excludedGroups: ['console-consumer-*', ...selection.excludedGroups] }
}

/**
 * Turns a pattern into a regular expression that means the same in JavaScript and in Java. It contains no comma, at which MirrorMaker would
 * split it.
 */
export function patternToRegex(pattern: string): string {
  return pattern.replace(/[^\w\u0080-\uffff-]/g, (character) => {
    if (character === '*') return '.*'
    return character === '.' ? '\\.' : `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`
  })
}

export function matcherOf(patterns: readonly string[]): (name: string) => boolean {
  const regex = new RegExp(`^(?:${patterns.map(patternToRegex).join('|')})$`, 's')
  return (name) => patterns.length > 0 && regex.test(name)
}

/** Sorted by name. A pattern that matches nothing is an error, because a typo must not make a migration look complete. */
export function selectTopics(
  cluster: Pick<KafkaCluster, 'metadata' | 'name'>,
  selection: Selection,
): TopicMetadata[] {
  const { topics } = cluster.metadata
  const all = [...topics.values()].filter(
    ({ name, isInternal }) =>
      !isInternal && !SYSTEM_TOPIC.test(name) && !topics.has(RENAMED_TOPIC.exec(name)?.[1] ?? ''),
  )
  for (const pattern of selection.topics) {
    const matches = matcherOf([pattern])
    if (all.some(({ name }) => matches(name))) continue
    const which = pattern === '*' ? '' : ` matching ${JSON.stringify(pattern)}`
    throw new UsageError(`${cluster.name} has no topic${which} that this user may describe`)
  }
  const [isIncluded, isExcluded] = [matcherOf(selection.topics), matcherOf(selection.excludedTopics)]
  const selected = all.filter(({ name }) => isIncluded(name) && !isExcluded(name))
  if (selected.length === 0) throw new UsageError('--exclude-topics: leaves no topic to migrate')
  const incomplete = selected.find(({ leaders }) => leaders.length === 0)
  if (incomplete !== undefined)
    throw new VltavaError(
      'LEADER_NOT_AVAILABLE',
      `${incomplete.name} has no partitions on ${cluster.name} yet; try again.`,
    )
  return selected.sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** The names of the selected topics that `cluster` has and `other` lacks, without those that MirrorMaker leaves behind. */
export function topicsOnlyOn(cluster: KafkaCluster, other: KafkaCluster, selection: Selection): string[] {
  const [isIncluded, isExcluded] = [matcherOf(selection.topics), matcherOf(selection.excludedTopics)]
  return [...cluster.metadata.topics.values()]
    .filter(
      ({ name, isInternal }) =>
        !isInternal && !SYSTEM_TOPIC.test(name) && name !== 'heartbeats' && !RENAMED_TOPIC.test(name),
    )
    .map(({ name }) => name)
    .filter((name) => isIncluded(name) && !isExcluded(name) && !other.metadata.topics.has(name))
    .sort()
}

/** MirrorMaker's replication policy treats these names as internal, whatever its topic filter says. */
export function isSkippedByMirrorMaker(topic: string): boolean {
  return topic.startsWith('__') || topic.startsWith('.')
}
