// Serves Kafka's DescribeConfigs, AlterConfigs, IncrementalAlterConfigs and ListConfigResources. The broker describes configs from its own
// metadata. It turns both kinds of change into the native `alter-configs` request, and forwards that to the active controller.

import { groupBy } from '../../base/collections.ts'
import { messageWithCauses } from '../../base/errors.ts'
import { RateLimitedLog } from '../../base/log.ts'
import { splitList } from '../../base/parsing.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { checkDeadLetterConfig } from '../../broker/groups/dead-letter-config.ts'
import { topicConfigEntries } from '../../broker/requests/describe-configs.ts'
import { type ClusterImage, findTopic, topicNamed } from '../../core/metadata/cluster-image.ts'
import type { ConfigChange } from '../../core/metadata/decisions/decide-configs.ts'
import { GROUP_CONFIGS, nodeSettingOfGroupConfig } from '../../core/metadata/settings/group-configs.ts'
import { DYNAMIC_SETTING_NAMES } from '../../core/metadata/settings/node-settings.ts'
import { TOPIC_SETTINGS } from '../../core/metadata/settings/topic-configs.ts'
import {
  defaultsForTopic,
  expiresByOldDefault,
  topicDefaultsOf,
} from '../../core/metadata/settings/topic-defaults.ts'
import {
  alterConfigsApi,
  describeConfigsApi,
  incrementalAlterConfigsApi,
  listConfigResourcesApi,
} from '../../formats/kafka-wire/apis/configs.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { alterConfigs } from '../../formats/protocol/configs.ts'
import { VltavaError } from '../../model/errors.ts'
import { KEY_INDEX } from '../../model/keys.ts'
import { CONFIG_REFUSAL_LINES_MAX } from '../../model/limits.ts'
import { ACTIONS, type ConfigResource, type PermissionCheck } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { type Policy, perRequest, policy, splitAuthorized } from '../serving/policy.ts'
import {
  CONFIG_SOURCE_CODES,
  isList,
  type KafkaConfig,
  type Resource,
  requireValue,
  toKafkaConfigs,
  toNativeConfigChanges,
} from './config-mapping.ts'
import { controllerForwarder, processEntries } from './entries.ts'

const RESOURCE_TYPES = { topic: 2, broker: 4, group: 32 } as const
const BROKER_LOGGER = 8
const CLIENT_METRICS = 16
const OPERATION_CODES = { set: 0, delete: 1, append: 2, subtract: 3 } as const
const ALTERABLE_CONFIG_NAMES: Readonly<Record<Resource, readonly string[]>> = {
  topic: Object.keys(TOPIC_SETTINGS).filter((name) => name !== KEY_INDEX),
  broker: DYNAMIC_SETTING_NAMES,
  group: Object.keys(GROUP_CONFIGS),
}

interface NamedResource {
  readonly resourceType: number
  readonly resourceName: string
}

export function addConfigHandlers(router: KafkaRouter, broker: BrokerNode): void {
  const refusalLog = new RateLimitedLog(broker.environment, CONFIG_REFUSAL_LINES_MAX)
  router.handle(describeConfigsApi, describeConfigsPolicy, handleDescribeConfigs)
  router.handle(alterConfigsApi, alterConfigsPolicy, handleAlterConfigs)
  router.handle(incrementalAlterConfigsApi, incrementalAlterConfigsPolicy, (call) =>
    handleIncrementalAlterConfigs(call, refusalLog),
  )
  // As in Kafka, this one permission shows the names of all topics.
  router.handle(listConfigResourcesApi, perRequest(ACTIONS.listConfigResources), handleListConfigResources)
}

const describeConfigsPolicy: Policy<typeof describeConfigsApi> = policy(
  ACTIONS.describeConfigs,
  async ({ request, check, serve }) => {
    const [resources, denied] = splitAuthorizedResources(request.resources, check)
    const { results = [] } = await serve({ resources })
    return { results: [...results, ...denied] }
  },
)

/** Every resource type other than topic and group is authorized as the cluster. */
function splitAuthorizedResources<Entry extends NamedResource>(
  resources: readonly Entry[],
  check: PermissionCheck<ConfigResource>,
): readonly [allowed: Entry[], denied: NamedResource[]] {
  return splitAuthorized(
    resources,
    ({ resourceType, resourceName }) =>
      check({ resource: resourceOfType(resourceType) ?? 'broker', name: resourceName }),
    ({ resourceType, resourceName }, error) => ({ resourceType, resourceName, ...error }),
  )
}

async function handleDescribeConfigs({
  broker,
  request: { resources, includeSynonyms, includeDocumentation },
}: KafkaCall<typeof describeConfigsApi>): Promise<ResponseOf<typeof describeConfigsApi>> {
  // A resource listed twice gets one result with the configs of both entries.
  const merged = [...groupBy(resources, (entry) => `${entry.resourceType} ${entry.resourceName}`).values()]
  const results = await processEntries(
    merged,
    ([entry]) => resourceIdentity(entry!),
    (entries) => {
      const isWanted = ({ name }: KafkaConfig): boolean =>
        entries.some(({ configurationKeys: keys }) => !keys?.length || keys.includes(name))
      const configs = currentConfigs(broker, entries[0]!)
        .filter(isWanted)
        .map((config) => ({
          ...config,
          synonyms: includeSynonyms ? config.synonyms : [],
          documentation: includeDocumentation ? config.documentation : null,
        }))
      return { configs }
    },
  )
  return { results }
}

const alterConfigsPolicy: Policy<typeof alterConfigsApi> = policy(
  ACTIONS.alterConfigs,
  async ({ request, check, serve }) => {
    const [resources, denied] = splitAuthorizedResources(request.resources, check)
    const { responses = [] } = await serve({ resources })
    return { responses: [...responses, ...denied] }
  },
)

/** AlterConfigs replaces all configs, so each one missing from the request is explicitly reset at the controller. */
async function handleAlterConfigs({
  broker,
  request: { resources, validateOnly },
  permissions,
}: KafkaCall<typeof alterConfigsApi>): Promise<ResponseOf<typeof alterConfigsApi>> {
  const forward = controllerForwarder(broker)
  const responses = await processEntries(resources, resourceIdentity, async (entry) => {
    const resource = requireResource(entry)
    const changes = toNativeConfigChanges(resource, entry.configs)
    await checkDeadLetterConfig(broker, { resource, name: entry.resourceName, changes }, permissions)
    // Reset every config that the request omits. A broker's defaults for topics are not among the alterable names, so add those that are
    // set. An empty resource name, and the node id null, stand for all brokers.
    const nodeId = entry.resourceName === '' ? null : Number(entry.resourceName)
    const brokerConfigs = resource === 'broker' ? broker.newestImage.brokerConfigs.get(nodeId) : undefined
    // A topic may still have the old default retention of seven days. That is not listed among its own configs, so a client that repeats
    // all of those does not mean to end it.
    const topic = resource === 'topic' ? findTopic(broker.newestImage, entry.resourceName) : undefined
    const keepsRetention = topic !== undefined && expiresByOldDefault(topic.configs)
    for (const name of [...ALTERABLE_CONFIG_NAMES[resource], ...(brokerConfigs?.keys() ?? [])]) {
      if (keepsRetention && name === 'retention.ms') continue
      if (!changes.some((change) => change.name === name)) changes.push({ name, value: null })
    }
    return forward(alterConfigs, { resource, name: entry.resourceName, changes, validateOnly })
  })
  return { responses }
}

/** Both requests list their resources alike, and the policy passes on each allowed one as it is. */
const incrementalAlterConfigsPolicy = alterConfigsPolicy as Policy<typeof incrementalAlterConfigsApi>

async function handleIncrementalAlterConfigs(
  { broker, request: { resources, validateOnly }, permissions }: KafkaCall<typeof incrementalAlterConfigsApi>,
  refusalLog: RateLimitedLog,
): Promise<ResponseOf<typeof incrementalAlterConfigsApi>> {
  const forward = controllerForwarder(broker)
  const responses = await processEntries(resources, resourceIdentity, async (entry) => {
    const resource = requireResource(entry)
    const { resourceName: name, configs } = entry
    let changes: ConfigChange[]
    try {
      if (new Set(configs.map((config) => config.name)).size < configs.length)
        throw new VltavaError('INVALID_REQUEST', 'A setting is changed twice; change it once.')
      changes = toNativeConfigChanges(
        resource,
        configs.map((config) => toConfigChange(broker, entry, config)),
      )
    } catch (thrown) {
      // Log the refusal here. The controller logs those that it makes itself, but this request never reaches it.
      const reason = messageWithCauses(thrown).slice(0, 500)
      refusalLog.warn('configs-refused', { resource, name: name.slice(0, 250), validateOnly, reason })
      throw thrown
    }
    await checkDeadLetterConfig(broker, { resource, name, changes }, permissions)
    if (changes.length > 0) await forward(alterConfigs, { resource, name, changes, validateOnly })
    // Without changes there is nothing to forward, but an unknown topic must still throw.
    else if (resource === 'topic') topicNamed(broker.newestImage, name)
    return {}
  })
  return { responses }
}

/** Append and subtract use this broker's copy of the config, so concurrent changes can overwrite each other. */
function toConfigChange(
  broker: BrokerNode,
  resource: NamedResource,
  config: ConfigChange & { readonly configOperation: number },
): ConfigChange {
  const { name, configOperation: operation } = config
  if (operation === OPERATION_CODES.set) return requireValue(config)
  if (operation === OPERATION_CODES.delete) return { name, value: null }
  if (operation !== OPERATION_CODES.append && operation !== OPERATION_CODES.subtract) {
    throw new VltavaError(
      'INVALID_REQUEST',
      `The operation must be 0 (set), 1 (delete), 2 (append) or 3 (subtract), got ${operation}.`,
    )
  }
  const current = currentConfigs(broker, resource).find((known) => known.name === name)
  // Kafka cannot append to a group config either.
  if (current === undefined || !isList(current) || resource.resourceType === RESOURCE_TYPES.group)
    throw new VltavaError('INVALID_CONFIG', `${name} is no list; set its whole value.`)
  const entries = new Set(splitList(current.value ?? ''))
  for (const entry of splitList(requireValue(config).value.toLowerCase())) {
    if (operation === OPERATION_CODES.append) entries.add(entry)
    else entries.delete(entry)
  }
  return { name, value: [...entries].join(',') }
}

function currentConfigs(broker: BrokerNode, entry: NamedResource): KafkaConfig[] {
  const resource = requireResource(entry)
  const { resourceName: name } = entry
  if (resource === 'group') return describeGroupConfigs(broker, name)
  // Use the latest metadata: a client may describe a new topic before this broker has created its logs.
  if (resource === 'topic') {
    const { newestImage } = broker
    const defaults = defaultsForTopic(topicDefaultsOf(newestImage), name)
    return toKafkaConfigs(
      resource,
      topicConfigEntries(topicNamed(newestImage, name).overrides, defaults),
      defaults,
    )
  }
  const settings = toKafkaConfigs(
    resource,
    broker.describeConfigs({ resource, name }).configs,
    topicDefaultsOf(broker.image),
  )
  if (name !== '') return settings
  // For the cluster-wide default (empty name), Kafka lists only what is set there.
  const source = CONFIG_SOURCE_CODES['all-brokers']
  return settings
    .filter(({ configSource }) => configSource === source)
    .map((config) => ({
      ...config,
      synonyms: config.synonyms.filter((synonym) => synonym.source === source),
    }))
}

/** A group's configs for Kafka's DescribeConfigs. One that overrides a broker setting lists that setting's values as further synonyms. */
function describeGroupConfigs(broker: BrokerNode, groupId: string): KafkaConfig[] {
  const { configs } = broker.describeConfigs({ resource: 'group', name: groupId })
  const inherited = new Set<string | null>(configs.map(({ name }) => nodeSettingOfGroupConfig(name)))
  const ofBroker = broker.describeConfigs({ resource: 'broker', name: String(broker.nodeId) }).configs
  const settings = toKafkaConfigs(
    'broker',
    ofBroker.filter(({ name }) => inherited.has(name)),
  )
  return toKafkaConfigs('group', configs).map((config) => {
    const setting = settings.find(({ name }) => name === nodeSettingOfGroupConfig(config.name))
    if (setting === undefined) return config
    const own = config.synonyms.filter(({ source }) => source === CONFIG_SOURCE_CODES.group)
    return { ...config, synonyms: [...own, ...setting.synonyms] }
  })
}

function resourceIdentity({ resourceType, resourceName }: NamedResource): NamedResource {
  return { resourceType, resourceName }
}

/** null for a type of resource that has no configs in Vltava. */
function resourceOfType(resourceType: number): Resource | null {
  return (
    (Object.keys(RESOURCE_TYPES) as Resource[]).find((kind) => RESOURCE_TYPES[kind] === resourceType) ?? null
  )
}

function requireResource({ resourceType, resourceName }: NamedResource): Resource {
  const resource = resourceOfType(resourceType)
  if (resource === 'group' && resourceName === '')
    throw new VltavaError('INVALID_REQUEST', 'Name a group. The defaults for all groups are broker settings.')
  if (resource !== null) return resource
  throw new VltavaError(
    'INVALID_REQUEST',
    `Only topics (resource type 2), brokers (4) and groups (32) have configs, got type ${resourceType}.`,
  )
}

type ListNames = (image: ClusterImage) => Iterable<string>

/** Vltava has neither logger configs nor client metrics subscriptions, so it lists none. */
const NAMES_BY_RESOURCE_TYPE: ReadonlyMap<number, ListNames> = new Map<number, ListNames>([
  [RESOURCE_TYPES.group, ({ groupConfigs }) => groupConfigs.keys()],
  [CLIENT_METRICS, () => []],
  [BROKER_LOGGER, () => []],
  [
    RESOURCE_TYPES.broker,
    ({ brokers }) =>
      [...brokers.values()].filter(({ fenced }) => !fenced).map(({ brokerId }) => String(brokerId)),
  ],
  [RESOURCE_TYPES.topic, ({ topicIds }) => topicIds.keys()],
])

/** Lists all topics, the unfenced brokers, and the groups for which a config is set. */
function handleListConfigResources({
  broker: { newestImage },
  request: { resourceTypes },
  version,
}: KafkaCall<typeof listConfigResourcesApi>): ResponseOf<typeof listConfigResourcesApi> {
  // Version 0 is ListClientMetricsResources.
  const wanted = new Set(version === 0 ? [CLIENT_METRICS] : resourceTypes)
  if ([...wanted].some((type) => !NAMES_BY_RESOURCE_TYPE.has(type)))
    return { errorCode: KAFKA_ERRORS.UNSUPPORTED_VERSION }
  const configResources = [...NAMES_BY_RESOURCE_TYPE]
    .filter(([type]) => wanted.size === 0 || wanted.has(type))
    .flatMap(([resourceType, namesIn]) =>
      [...namesIn(newestImage)].map((resourceName) => ({ resourceName, resourceType })),
    )
  return { configResources }
}
