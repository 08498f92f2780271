// Builds and validates the configuration of one node. config-sources.ts finds the value of each setting, and the table in
// core/metadata/settings/node-settings.ts says which values are allowed.
import { existsSync } from 'node:fs'
import { homedir, hostname } from 'node:os'
import { splitList } from '../base/parsing.ts'
import { isQuantityUnit, plainConfigRate, readQuantity } from '../base/units.ts'
import { allowedValues, canonicalValue } from '../core/metadata/settings/config-values.ts'
import {
  type AuthorizerSettings,
  parseAuthorizerSettings,
  type StaticSettings,
} from '../core/metadata/settings/current-settings.ts'
import {
  type IntegerSetting,
  type IntegerSettingName,
  isNodeSetting,
  NODE_SETTING_NAMES,
  NODE_SETTINGS,
  type NodeSetting,
  type NodeSettingName,
  type TextSetting,
} from '../core/metadata/settings/node-settings.ts'
import {
  isTopicDefault,
  TOPIC_DEFAULTS,
  type TopicDefaultName,
} from '../core/metadata/settings/topic-defaults.ts'
import { parseOrigin, parseServerAddress, withoutBrackets } from '../io/net/server-address.ts'
import { readStoreUrl } from '../io/object-storage/store/store-url.ts'
import { JOURNAL_MIN_BYTES } from '../io/storage/journal/journal-file.ts'
import { INT32_MAX } from '../model/id-schemas.ts'
import type { NodeId } from '../model/ids.ts'
import {
  type ConfigSources,
  checkSources,
  fileLocation,
  invalidSettingError,
  isSecretName,
  resolveSecret,
  resolveValue,
  type SourcedValue,
} from './config-sources.ts'
import { findListenerConflict } from './listeners/listener-conflicts.ts'
import {
  ADVERTISED_HOSTS,
  ADVERTISED_URLS,
  advertisedUrlProblem,
  BIND_ADDRESSES,
  PROTOCOL_MAP,
  readEntries,
  readListenerName,
} from './listeners/listener-syntax.ts'
import { mayExist, TLS_FILE_SETTINGS } from './security/input-files.ts'
import { type UnknownSettingName, unknownEnvVariables, unknownSettingMessage } from './setting-names.ts'

/** The validated configuration of one node. */
export interface NodeConfig extends StaticSettings {
  /** Where the cluster secret comes from, for error messages; absent if there is none. */
  readonly secretSource?: string
  /** Environment variables that match no setting, logged as warnings; absent if there are none. */
  readonly unknownNames?: readonly UnknownSettingName[]
  /** The roles that `process.roles` gives the node. */
  readonly roles: { readonly broker: boolean; readonly controller: boolean }
  /** Whether ACLs are enforced, and the super users. */
  readonly rules: AuthorizerSettings
  /** The controller quorum voters; null for a single-node cluster. */
  readonly peers: readonly PeerAddress[] | null
}

/**
 * Reads and validates all settings. Precedence: command line, environment, file, default.
 * @throws VltavaError INVALID_CONFIG naming the source, the setting, the value and what is allowed; INVALID_ARGUMENT.
 * @example
 * ```ts
 * import { readConfig } from 'vltava/server'
 *
 * const config = readConfig({ flags: { 'log.dir': './data' }, environment: process.env, file: null })
 * console.log(config.integers['listener.port'], config.texts['log.dir'])
 * ```
 */
export function readConfig(sources: ConfigSources): NodeConfig {
  const config = toNodeConfig(readSettings(sources))
  const sourceOf = (name: NodeSettingName): string => resolveValue(name, sources)?.source ?? name
  const conflict = findListenerConflict(config, sourceOf)
  if (conflict !== null) throw invalidSettingError(sourceOf(conflict.setting), conflict.problem)
  return withTildesExpanded(config)
}

/** Validates each setting by itself, but not their combination. */
export function readSettings(sources: ConfigSources): Omit<NodeConfig, 'roles' | 'rules' | 'peers'> {
  checkSources(sources)
  checkSettingNames(sources)
  const integers: Record<string, number> = {}
  const texts: Record<string, string | null> = {}
  // These are the settings that a flag, an environment variable or the file gives explicitly.
  const named = new Set<NodeSettingName>()
  const secret = resolveSecret(sources)
  for (const [name, setting] of Object.entries(NODE_SETTINGS) as [NodeSettingName, NodeSetting][]) {
    // Several settings can give the cluster secret. Only the one that `resolveSecret` chose counts, and the others stay unset.
    const isOtherSecret = isSecretName(name) && name !== secret?.name
    const given = isOtherSecret ? null : resolveValue(name, sources)
    if (given !== null) named.add(name)
    if (setting.type === 'integer')
      integers[name] = given === null ? setting.fallback : checkInteger(name, setting, given)
    else if (given === null) texts[name] = setting.fallback
    else texts[name] = isTopicDefault(name) ? checkTopicDefault(name, given) : checkText(setting, given)
  }
  if (texts['node.id.from.hostname'] === 'true') integers['node.id'] = nodeIdFromHostname(hostname(), sources)
  const unknownNames = unknownEnvVariables(sources.environment)
  return {
    integers: integers as NodeConfig['integers'],
    texts: texts as NodeConfig['texts'],
    named,
    ...(secret === null ? {} : { secretSource: secret.source }),
    ...(unknownNames.length === 0 ? {} : { unknownNames }),
  }
}

/** An unknown environment variable only causes a warning, because other programs share the environment. */
function checkSettingNames({ flags, file }: ConfigSources): void {
  for (const [name, value] of Object.entries(flags))
    if (value !== undefined && !isNodeSetting(name))
      throw invalidSettingError('flags', unknownSettingMessage(name))
  if (file === null) return
  for (const [name, value] of Object.entries(file.values)) {
    // Allow an empty section, such as "ssl:" with all its keys commented out.
    const isEmptySection = value === '' && NODE_SETTING_NAMES.some((known) => known.startsWith(`${name}.`))
    if (isNodeSetting(name) || isEmptySection) continue
    const known = Object.keys(NODE_SETTINGS).join(', ')
    throw invalidSettingError(
      fileLocation(file, name),
      `${unknownSettingMessage(name)}; the settings are ${known}`,
    )
  }
}

function checkInteger(name: string, setting: IntegerSetting, { value, source }: SourcedValue): number {
  // For a setting whose name marks it as a rate, this turns a rate with a unit into a plain number. Other text stays as it is.
  const text = plainConfigRate(name, String(value).trim())
  // A quantity is a duration or a size, which may be written with a unit.
  if (isQuantityUnit(setting.unit)) {
    const read = readQuantity(text, setting.unit, setting)
    if ('problem' in read) throw invalidSettingError(source, read.problem)
    return read.value
  }
  const parsed = typeof value === 'number' ? value : /^-?\d+$/.test(text) ? Number(text) : Number.NaN
  if (Number.isSafeInteger(parsed) && parsed >= setting.min && parsed <= setting.max) return parsed
  throw invalidSettingError(
    source,
    `must be an integer from ${setting.min} to ${setting.max}, got ${JSON.stringify(value)}`,
  )
}

function checkText(setting: TextSetting, { value, source }: SourcedValue): string {
  // Docker env files with Windows line endings leave a carriage return in the value.
  const given = String(value).replace(/[\r\n]+$/, '')
  const read = readByForm(setting.form, given)
  const allowed = setting.pattern === undefined ? '' : `must be ${setting.pattern.meaning}`
  if ('problem' in read) {
    throw invalidSettingError(source, allowed === '' ? read.problem : `${read.problem}; it ${allowed}`)
  }
  if (setting.synonyms !== undefined && Object.hasOwn(setting.synonyms, read.text))
    return setting.synonyms[read.text]!
  if (setting.pattern !== undefined && !setting.pattern.regex.test(read.text)) {
    throw invalidSettingError(source, `${allowed}, got ${JSON.stringify(given)}`)
  }
  return read.text
}

function checkTopicDefault(name: TopicDefaultName, { value, source }: SourcedValue): string {
  const { setting } = TOPIC_DEFAULTS[name]
  const given = String(value).trim()
  let plain = setting.type === 'choice' ? given.replaceAll(/[\s,]+/g, ',') : given
  if (setting.type === 'integer' && isQuantityUnit(setting.unit) && !/^[+-]?\d+$/.test(given)) {
    const read = readQuantity(given, setting.unit, setting)
    if ('problem' in read) throw invalidSettingError(source, read.problem)
    plain = String(read.value)
  }
  const checked = canonicalValue(setting, plain)
  if (checked !== null) return checked
  throw invalidSettingError(source, `must be ${allowedValues(setting)}, got ${JSON.stringify(given)}`)
}

/** Derives the roles, the ACL settings and the voters, and rejects settings that contradict each other. */
function toNodeConfig(read: Omit<NodeConfig, 'roles' | 'rules' | 'peers'>): NodeConfig {
  const { integers, texts } = read
  const nodeId = integers['node.id']
  const peers =
    texts['controller.quorum.voters'] === null ? null : parseVoters(texts['controller.quorum.voters'])
  const isVoter = peers === null || peers.some((peer) => peer.nodeId === nodeId)
  const config: NodeConfig = {
    ...read,
    roles: resolveRoles(texts['process.roles'] ?? '', isVoter),
    rules: parseAuthorizerSettings(texts),
    peers,
  }
  if (config.roles.controller && !isVoter) {
    throw invalidSettingError(
      'controller.quorum.voters',
      `does not name this node (${nodeId}), which has the role controller; add it there, or set process.roles to broker or auto`,
    )
  }
  if (!config.roles.controller && config.peers === null) {
    throw invalidSettingError(
      'process.roles',
      'a node without the role controller needs controller.quorum.voters (--peers)',
    )
  }
  if (!config.roles.controller && isVoter) {
    throw invalidSettingError(
      'controller.quorum.voters',
      `names this node (${nodeId}), which has not the role controller; add that role to process.roles, or choose another node.id`,
    )
  }
  checkHeartbeatTimeout(integers, 'broker.heartbeat.interval.ms', 'broker.session.timeout.ms')
  checkHeartbeatTimeout(
    integers,
    'controller.quorum.heartbeat.interval.ms',
    'controller.quorum.election.timeout.ms',
  )
  if (integers['log.disk.usage.warn.percent'] > integers['log.disk.usage.max.percent']) {
    throw invalidSettingError(
      'log.disk.usage.warn.percent',
      `must not be above log.disk.usage.max.percent (${integers['log.disk.usage.max.percent']}), got ${integers['log.disk.usage.warn.percent']}`,
    )
  }
  checkJournalSize(integers['log.journal.bytes'])
  checkStoreCredentials(texts)
  return config
}

function resolveRoles(text: string, isVoter: boolean): NodeConfig['roles'] {
  if (text === 'auto') return { broker: true, controller: isVoter }
  const roles = text.split(',')
  return { broker: roles.includes('broker'), controller: roles.includes('controller') }
}

function checkStoreCredentials(texts: NodeConfig['texts']): void {
  if (texts['remote.storage.s3.credentials.provider'] !== 'aws-chain') return
  if (texts['remote.storage.s3.credentials.file'] === null) return
  throw invalidSettingError(
    'remote.storage.s3.credentials.file',
    'has no effect with remote.storage.s3.credentials.provider=aws-chain; remove one of the two',
  )
}

function checkJournalSize(bytes: number): void {
  if (bytes === 0 || bytes >= JOURNAL_MIN_BYTES) return
  throw invalidSettingError(
    'log.journal.bytes',
    `must be 0 (no journal) or at least ${JOURNAL_MIN_BYTES}, got ${bytes}`,
  )
}

function checkHeartbeatTimeout(
  integers: NodeConfig['integers'],
  interval: IntegerSettingName,
  timeout: IntegerSettingName,
): void {
  if (integers[interval] * 2 > integers[timeout]) {
    throw invalidSettingError(
      timeout,
      `must be at least twice ${interval} (${integers[interval]}), got ${integers[timeout]}`,
    )
  }
}

const PATH_SETTINGS = [
  'log.dir',
  'cluster.secret.file',
  'bootstrap.admin.password.file',
  'remote.storage.s3.credentials.file',
  'remote.storage.s3.ca.location',
  ...Object.values(TLS_FILE_SETTINGS),
] as const

/** Shells do not expand `~` in config files, environment variables and `--name=~/x`. */
function withTildesExpanded(config: NodeConfig): NodeConfig {
  const texts = { ...config.texts }
  for (const name of PATH_SETTINGS) texts[name] = texts[name] === null ? null : expandTilde(texts[name], name)
  return { ...config, texts }
}

/** Expands `~`, unless a path with that literal name exists: release 0.1.0 put its data there. Rejects `~user`. */
export function expandTilde(path: string, source: string): string {
  if (!path.startsWith('~') || (existsSync(path.split(/[/\\]/, 1)[0]!) && mayExist(path))) return path
  if (path === '~' || /^~[/\\]/.test(path)) return homedir() + path.slice(1)
  throw invalidSettingError(source, `write the whole path instead of ${JSON.stringify(path)}`)
}

const FROM_HOSTNAME_SETTING = 'node.id.from.hostname'

/**
 * Returns the ordinal at the end of the host name's first label. The hyphen before it is required, because the random host name
 * of a Docker container often ends in digits.
 */
export function nodeIdFromHostname(hostname: string, sources: ConfigSources): NodeId {
  const source = resolveValue(FROM_HOSTNAME_SETTING, sources)?.source ?? FROM_HOSTNAME_SETTING
  const explicit = resolveValue('node.id', sources)
  if (explicit !== null)
    throw invalidSettingError(source, `conflicts with ${explicit.source}; remove one of the two`)
  const ordinal = Number(/^[^.]*-(\d+)(?:\.|$)/.exec(hostname)?.[1])
  if (ordinal <= NODE_SETTINGS['node.id'].max) return ordinal
  throw invalidSettingError(
    source,
    `the host name ${JSON.stringify(hostname)} does not end in a hyphen and a node id, as vltava-2 does; rename the host, or set node.id instead`,
  )
}

type ParseResult = { readonly text: string } | { readonly problem: string }

type SettingReader = (text: string) => ParseResult

interface PeerAddress {
  readonly nodeId: NodeId
  readonly url: string
}

/**
 * Parses a text setting that has a syntax of its own, such as a list, an address or the voters. Returns canonical text, or the problem with
 * the value. The setting's `form` selects its reader; without one, the text is unchanged.
 */
function readByForm(form: TextSetting['form'], text: string): ParseResult {
  return form === undefined ? { text } : READERS[form](text)
}

const readUrl: SettingReader = (text) => {
  const url = parseServerAddress(text.trim())
  if (url === null) return { problem: `${JSON.stringify(text)} is no address with a port from 1 to 65535` }
  const problem = advertisedUrlProblem(url)
  return problem === null ? { text: url } : { problem: `${JSON.stringify(text)} ${problem}` }
}

/** Entries are `id@host:port`, or `id@` and a URL, which may have a path. */
const readVoters: SettingReader = (text) => {
  const peers: PeerAddress[] = []
  for (const entry of splitList(text)) {
    const peer = parsePeer(entry)
    if (peer === null) {
      const problem = `${JSON.stringify(entry)} is no id@host:port with a port from 1 to 65535 (an IPv6 address in brackets)`
      return { problem }
    }
    const urlProblem = advertisedUrlProblem(peer.url)
    if (urlProblem !== null) return { problem: `${JSON.stringify(entry)} ${urlProblem}` }
    if (peers.some(({ nodeId }) => nodeId === peer.nodeId)) {
      return { problem: `names a node id twice in ${JSON.stringify(text)}` }
    }
    peers.push(peer)
  }
  return {
    text: peers.map(({ nodeId, url }) => `${nodeId}@${url.replace(/^ws:\/\/(?=[^/]+$)/, '')}`).join(','),
  }
}

/** The voter list must already be validated. */
function parseVoters(text: string): readonly PeerAddress[] {
  return splitList(text).map((entry) => parsePeer(entry)!)
}

const readOrigins: SettingReader = (text) => {
  const origins = new Set<string>()
  for (const entry of splitList(text)) {
    const origin = parseOrigin(entry)
    if (origin === null) {
      return {
        problem: `${JSON.stringify(entry)} is no origin such as https://console.example.com: the scheme, the host, and its port if it has one`,
      }
    }
    origins.add(origin)
  }
  return { text: [...origins].join(',') }
}

/** The problem does not quote the text, which may contain credentials. */
const readEndpoint: SettingReader = (text) => {
  const url = /^https?:\/\/[^@?#]+$/i.test(text.trim()) && URL.canParse(text) ? new URL(text) : null
  if (url !== null) return { text: url.href.replace(/\/+$/, '') }
  return {
    problem:
      'must be an http or https URL without credentials or a query, such as https://minio.example.com:9000',
  }
}

const READERS: Readonly<Record<NonNullable<TextSetting['form']>, SettingReader>> = {
  name: (text) => ({ text: text.trim().toLowerCase() }),
  names: (text) => ({ text: splitList(text.toLowerCase()).join(',') }),
  host: (text) => ({ text: withoutBrackets(text.trim()) }),
  url: readUrl,
  'store-url': (text) => {
    const read = readStoreUrl(text)
    return 'problem' in read ? read : { text: read.url }
  },
  endpoint: readEndpoint,
  voters: readVoters,
  origins: readOrigins,
  mechanisms: (text) => ({ text: splitList(text.toUpperCase()).join(',') }),
  principals: (text) => ({ text: splitAtSeparator(text, ';').join(';') }),
  claims: (text) => ({ text: splitAtSeparator(text, ',').join(',') }),
  listeners: (text) => readEntries(BIND_ADDRESSES, text),
  'listener-name': readListenerName,
  'advertised-urls': (text) => readEntries(ADVERTISED_URLS, text),
  'advertised-hosts': (text) => readEntries(ADVERTISED_HOSTS, text),
  'security-protocols': (text) => readEntries(PROTOCOL_MAP, text),
}

/** Splits at the separator and at line breaks, for entries that may contain spaces, such as certificate subjects. */
function splitAtSeparator(text: string, separator: string): readonly string[] {
  return text
    .split(/[\r\n]/)
    .flatMap((line) => line.split(separator))
    .map((entry) => entry.trim())
    .filter((entry) => entry !== '')
}

/** Parses an origin list that was already validated, into the form that browsers send. */
export function parseOrigins(text: string): readonly string[] {
  return splitList(text).map((entry) => parseOrigin(entry)!)
}

function parsePeer(entry: string): PeerAddress | null {
  const [, id, address] = /^(\d{1,10})@(.+)$/.exec(entry) ?? []
  const url = address === undefined ? null : parseServerAddress(address)
  if (url === null || Number(id) > INT32_MAX) return null
  return { nodeId: Number(id), url }
}
