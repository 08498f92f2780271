// The admin calls that read and change the configs of topics, brokers and groups: their options, the validation of those, and the requests.
import type { RequestOf } from '../../formats/protocol/api.ts'
import {
  alterConfigs,
  describeConfigs,
  GROUP_CONFIGS_PAGE_MAX,
  listGroupConfigs,
} from '../../formats/protocol/configs.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import type { NodeId } from '../../model/ids.ts'
import { KEY_INDEX } from '../../model/keys.ts'
import { ANY_BROKER, type Call, CONTROLLER, type RequestBody, type Route } from '../cluster/call.ts'
import { withPlainNumbers } from '../common/config-text.ts'
import { isNonNegativeInteger, requireObject, requireTopicName, showValue } from '../common/options.ts'
import { resolveTimeoutOptions, type TimeoutOptions } from './admin-options.ts'
import { awaitKeyCheck } from './key-check-wait.ts'
import { awaitPropagation } from './propagation.ts'

/** The options of `admin.alterConfigs`. */
export interface AlterConfigsOptions extends TimeoutOptions {
  /** The topic whose configs to change. */
  readonly topic: string
  /** Configs to set, by their Kafka names. Default: none. */
  readonly set?: Readonly<Record<string, string>>
  /** Names of configs to reset to their defaults. Default: none. */
  readonly delete?: readonly string[]
  /** Validates the change without applying it. Default false. */
  readonly validateOnly?: boolean
}

/** The options of `brokers.alterConfigs`. */
export interface AlterBrokerConfigsOptions extends Omit<AlterConfigsOptions, 'topic'> {
  /** The broker id, or null for the cluster-wide default that applies to brokers without their own value. */
  readonly broker: NodeId | null
}

/** The options of `groups.alterConfigs`. */
export interface AlterGroupConfigsOptions extends Omit<AlterConfigsOptions, 'topic'> {
  /** The name of the group, which need not exist yet. */
  readonly group: string
}

/** A topic, broker or group config and its current value. */
export interface ConfigDescription {
  /** The name of the config, such as `retention.ms`. */
  readonly name: string
  /** The value in effect. */
  readonly value: string
  /** Whether the config is unset, so that the default applies. */
  readonly isDefault: boolean
  /** The value that applies while the config is unset. */
  readonly defaultValue: string
  /** A description of the allowed values. */
  readonly allowed: string
  /** What the config does. */
  readonly doc: string
  /**
   * Where the value comes from, in increasing precedence: `default` (built in), `node` (the brokers' startup config),
   * `all-brokers` (dynamic, cluster-wide), and then `broker`, `topic` or `group` (set on the resource itself).
   */
  readonly source: 'default' | 'topic' | 'node' | 'all-brokers' | 'broker' | 'group'
  /** Whether a change applies without a restart. */
  readonly dynamic: boolean
  /** `false` for a config of Kafka that is stored and reported, but changes nothing. */
  readonly hasEffect?: boolean
}

type AlterConfigsRequest = Omit<RequestOf<typeof alterConfigs>, 'timeoutMs'> & TimeoutOptions

export function resolveAlterConfigs(input: AlterConfigsOptions): AlterConfigsRequest {
  const { topic, ...change } = requireObject(input, 'alterConfigs')
  return {
    resource: 'topic',
    name: requireTopicName(topic, 'alterConfigs'),
    ...resolveConfigChanges('alterConfigs', change),
  }
}

export function resolveAlterBrokerConfigs(input: AlterBrokerConfigsOptions): AlterConfigsRequest {
  const { broker, ...change } = requireObject(input, 'brokers.alterConfigs')
  const name = brokerResourceName('brokers.alterConfigs', broker)
  return { resource: 'broker', name, ...resolveConfigChanges('brokers.alterConfigs', change) }
}

export function resolveAlterGroupConfigs(input: AlterGroupConfigsOptions): AlterConfigsRequest {
  const { group, ...change } = requireObject(input, 'groups.alterConfigs')
  const name = requireGroupId(group, 'groups.alterConfigs')
  return { resource: 'group', name, ...resolveConfigChanges('groups.alterConfigs', change) }
}

export function requireGroupId(group: string, call: string): string {
  if (typeof group === 'string') return checkGroupId(group)
  throw new VltavaError('INVALID_ARGUMENT', `${call}: the group must be text, got ${showValue(group)}.`)
}

/** The config resource name of a broker; empty for the cluster-wide default. */
export function brokerResourceName(call: string, broker: NodeId | null): string {
  if (broker === null) return ''
  if (isNonNegativeInteger(broker)) return String(broker)
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `${call}: the broker must be a whole number from 0, or null for all brokers, got ${showValue(broker)}.`,
  )
}

function resolveConfigChanges(
  call: string,
  input: Omit<AlterConfigsOptions, 'topic'>,
): Omit<AlterConfigsRequest, 'resource' | 'name'> {
  const { set = {}, delete: deleted = [], validateOnly = false, ...rest } = input
  const isText = (value: unknown): boolean => typeof value === 'string'
  const invalid = (problem: string, value: unknown): VltavaError =>
    new VltavaError('INVALID_ARGUMENT', `${call}: ${problem}, got ${showValue(value)}.`)
  if (typeof set !== 'object' || set === null || !Object.values(set).every(isText))
    throw invalid('set must be an object of text values', set)
  if (!Array.isArray(deleted) || !deleted.every(isText))
    throw invalid('delete must be a list of names', deleted)
  if (typeof validateOnly !== 'boolean') throw invalid('validateOnly must be true or false', validateOnly)
  const changes = [
    ...Object.entries(withPlainNumbers(set)).map(([name, value]) => ({ name, value })),
    ...deleted.map((name) => ({ name, value: null })),
  ]
  return { changes, validateOnly, ...resolveTimeoutOptions(rest, call) }
}

export function fetchConfigs(
  call: Call,
  body: RequestOf<typeof describeConfigs>,
  route: Route = ANY_BROKER,
): Promise<readonly ConfigDescription[]> {
  return call.exchange(route, async ({ send }) => {
    const response = await send(describeConfigs, body)
    call.view.rejectStaleMetadata(response)
    return response.configs
  })
}

export async function fetchGroupConfigs(
  call: Call,
): Promise<ReadonlyMap<string, ReadonlyMap<string, string>>> {
  const all = new Map<string, ReadonlyMap<string, string>>()
  for (let after: string | undefined = ''; after !== undefined; ) {
    const request: RequestOf<typeof listGroupConfigs> = { after }
    const groups = await call.exchange(ANY_BROKER, async ({ send }) => {
      const response = await send(listGroupConfigs, request)
      call.view.rejectStaleMetadata(response)
      return response.groups
    })
    for (const { groupId, configs } of groups)
      all.set(groupId, new Map(configs.map(({ name, value }) => [name, value])))
    after = groups[GROUP_CONFIGS_PAGE_MAX - 1]?.groupId
  }
  return all
}

/**
 * Commits the change, and waits until the brokers know it. With `key.index=true`, it also waits for their check of the topic's existing
 * keys.
 */
export async function changeConfigs(
  call: Call,
  request: RequestBody<RequestOf<typeof alterConfigs>>,
): Promise<void> {
  const { metadataOffset } = await call.send(alterConfigs, request, CONTROLLER)
  if (request.validateOnly) return
  await awaitPropagation(call, metadataOffset, {
    changedBroker: request.resource === 'broker' ? request.name : undefined,
  })
  if (request.changes.some(({ name, value }) => name === KEY_INDEX && value?.trim().toLowerCase() === 'true'))
    await awaitKeyCheck(call, request.name)
}
