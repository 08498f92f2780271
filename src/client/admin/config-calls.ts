// The admin calls that read and change the configs of topics, brokers and groups: their options, the validation of those, and the requests.
import type { RequestOf } from '../../formats/protocol/api.ts'
import {
  alterConfigs,
  describeConfigs,
  GROUP_CONFIGS_PAGE_MAX,
  listGroupConfigs,
} from '../../formats/protocol/configs.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import type { NodeId } from '../../model/ids.ts'
import { describeKeyCheck } from '../../model/key-check.ts'
import { hasKeyIndex, KEY_INDEX } from '../../model/keys.ts'
import {
  ANY_BROKER,
  type Call,
  CONTROLLER,
  fetchTopic,
  type RequestBody,
  type Route,
} from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { withPlainNumbers } from '../common/config-text.ts'
import { isNonNegativeInteger, showValue } from '../common/options.ts'
import { startCall, type TimeoutOptions } from './admin-call.ts'
import { awaitPropagation } from './metadata-freshness.ts'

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

/** The `alterConfigs` method of topics, brokers and groups. It throws invalid options synchronously. */
export function alterConfigsOf(
  context: ClientContext,
  method: string,
  resource: 'topic' | 'broker' | 'group',
  name: string,
  input: Omit<AlterConfigsOptions, 'topic'>,
): Promise<void> {
  const { set = {}, delete: deleted = [], validateOnly = false, ...rest } = input
  const isText = (value: unknown): boolean => typeof value === 'string'
  const invalid = (problem: string, value: unknown): VltavaError =>
    new VltavaError('INVALID_ARGUMENT', `${method}: ${problem}, got ${showValue(value)}.`)
  if (typeof set !== 'object' || set === null || !Object.values(set).every(isText))
    throw invalid('set must be an object of text values', set)
  if (!Array.isArray(deleted) || !deleted.every(isText))
    throw invalid('delete must be a list of names', deleted)
  if (typeof validateOnly !== 'boolean') throw invalid('validateOnly must be true or false', validateOnly)
  const changes = [
    ...Object.entries(withPlainNumbers(set)).map(([config, value]) => ({ name: config, value })),
    ...deleted.map((config) => ({ name: config, value: null })),
  ]
  return startCall(context, rest, method).run((call) =>
    changeConfigs(call, { resource, name, changes, validateOnly }),
  )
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

/**
 * When `key.index=true` is set on an existing topic, the brokers first check the topic's keys, and may refuse the index. This polls the
 * topic's metadata until the topic has its index. It resolves at once if the caller may not describe the topic.
 * @throws VltavaError INVALID_CONFIG if the index was refused or cancelled; KEY_INDEX_LOADING at the deadline
 */
function awaitKeyCheck(call: Call, name: string): Promise<void> {
  // A returned error is retried until the deadline, and a thrown one ends the wait.
  return call.retry<void>(async () => {
    const found = await fetchTopic(call, name).catch(toVltavaError)
    if (found instanceof VltavaError) return found.code === 'TOPIC_AUTHORIZATION_FAILED' ? undefined : found
    const { configs, keyCheck, metadataOffset } = found.topic
    if (hasKeyIndex(configs)) return await awaitPropagation(call, metadataOffset)
    if (keyCheck === undefined)
      throw new VltavaError('INVALID_CONFIG', `Another request has cancelled the key index of topic ${name}.`)
    const state = describeKeyCheck(name, keyCheck)
    if (keyCheck.phase === 'refused') throw new VltavaError('INVALID_CONFIG', state)
    return new VltavaError(
      'KEY_INDEX_LOADING',
      `${state} The check continues, and "vltava topic describe" shows its outcome.`,
    )
  })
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
    // Only a full page has this entry, so a shorter one ends the loop.
    after = groups[GROUP_CONFIGS_PAGE_MAX - 1]?.groupId
  }
  return all
}
