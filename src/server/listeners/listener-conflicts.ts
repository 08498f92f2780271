// Finds listener settings that are well-formed one by one, but contradict each other or another setting.
//
// A node has native listeners, for Vltava's own protocol, and Kafka listeners. `named` in the config is the set of settings that were given
// explicitly. A listener's name is null if it comes from a single port setting, and the native listener with `isDefault` is the
// inter-broker one.
//
// `texts` has the values of the text settings, with null for one that has no value. `planListeners` resolves them into the listeners of one
// protocol. A listener's `advertised` is null unless an address is configured for it, and its `securityProtocol` is null if it follows the
// node's TLS settings.
import type { NodeSettingName } from '../../core/metadata/settings/node-settings.ts'
import { hostInUrl, isWildcardHost, parseServerUrl } from '../../io/net/server-address.ts'
import {
  describeListener,
  type ListenerConfig,
  ownVoterUrl,
  type PlannedListener,
  planListeners,
  SETTINGS_BY_PROTOCOL,
} from './listener-plan.ts'
import { ADVERTISED_URLS, PROTOCOL_MAP, parseEntries, securityProtocolNamed } from './listener-syntax.ts'

interface SettingConflict {
  /** The setting whose source the error message begins with. */
  readonly setting: NodeSettingName
  readonly problem: string
}

/** Describes a setting by its source, such as a file and line. */
type SourceOf = (name: NodeSettingName) => string

type Conflicts = Generator<SettingConflict, void>

const PROTOCOL_MAP_SETTING = 'listener.security.protocol.map'

/** Each row has a list of named listeners, a setting that cannot be combined with it, and the setting to use instead. */
const REPLACED_SETTINGS = [
  ['listeners', 'listener.port', 'listeners'],
  ['kafka.listeners', 'kafka.listener.port', 'kafka.listeners'],
  ['kafka.listeners', 'kafka.advertised.host', 'kafka.advertised.listeners'],
  ['kafka.listeners', 'kafka.advertised.port', 'kafka.advertised.listeners'],
] as const

/** The ports of Kafka's documentation and images: 9092 to 9094, 19092, 29092 and so on. */
const KAFKA_PORT_PATTERN = /^[1-5]?909[2-4]$/

/** Returns the first conflict. Each check relies on the earlier ones having passed. */
export function findListenerConflict(config: ListenerConfig, sourceOf: SourceOf): SettingConflict | null {
  const listeners = [...planListeners(config, 'native'), ...planListeners(config, 'kafka')]
  const checks = [
    misplacedKafkaListeners(config, listeners),
    replacedSettings(config, sourceOf),
    unknownNames(config, listeners),
    duplicatePorts(listeners),
    addressConflicts(config, listeners, sourceOf),
    securityConflicts(config, listeners),
  ]
  for (const check of checks) for (const conflict of check) return conflict
  return null
}

/** In Kafka, `listeners` configures Kafka's protocol. Copied from there, it would open a port that Kafka clients cannot use. */
function* misplacedKafkaListeners(
  { named }: ListenerConfig,
  listeners: readonly PlannedListener[],
): Conflicts {
  if (named.has('kafka.listeners') || named.has('kafka.listener.port')) return
  for (const { name, port } of listeners) {
    if (name === null || (securityProtocolNamed(name) === null && !KAFKA_PORT_PATTERN.test(String(port))))
      continue
    yield {
      setting: 'listeners',
      problem: `${name} on port ${port} looks like a listener for Kafka clients, but this setting is for the native protocol; move it to kafka.listeners, and its address to kafka.advertised.listeners. If it is meant for native clients, set kafka.listener.port=-1`,
    }
  }
}

function* replacedSettings({ named }: ListenerConfig, sourceOf: SourceOf): Conflicts {
  for (const [setting, replaced, instead] of REPLACED_SETTINGS) {
    if (!named.has(setting) || !named.has(replaced)) continue
    const source = sourceOf(replaced)
    const where = source === replaced ? '' : ` (${source})`
    yield { setting, problem: `cannot be combined with ${replaced}${where}; remove that, and use ${instead}` }
  }
}

function* unknownNames({ texts }: ListenerConfig, listeners: readonly PlannedListener[]): Conflicts {
  const interBroker = texts['inter.broker.listener.name']
  const references = [
    ['advertised.listeners', parseEntries(ADVERTISED_URLS, texts['advertised.listeners']).keys(), 'native'],
    [
      'kafka.advertised.listeners',
      parseEntries(ADVERTISED_URLS, texts['kafka.advertised.listeners']).keys(),
      'kafka',
    ],
    ['inter.broker.listener.name', interBroker === null ? [] : [interBroker], 'native'],
    [PROTOCOL_MAP_SETTING, parseEntries(PROTOCOL_MAP, texts[PROTOCOL_MAP_SETTING]).keys(), null],
  ] as const
  for (const [setting, names, protocol] of references) {
    const candidates = listeners.filter((listener) => protocol === null || listener.protocol === protocol)
    const known = new Set(candidates.flatMap(({ name }) => name ?? []))
    const list = protocol === null ? 'listeners or kafka.listeners' : SETTINGS_BY_PROTOCOL[protocol].list
    for (const name of names) {
      if (known.has(name)) continue
      const fix = known.size === 0 ? 'define it there' : `add it there, or use ${[...known].join(' or ')}`
      const forKafka =
        setting === 'advertised.listeners' ? '. Kafka clients get kafka.advertised.listeners' : ''
      yield { setting, problem: `${name} is not in ${list}; ${fix}${forKafka}` }
    }
  }
}

function* duplicatePorts(listeners: readonly PlannedListener[]): Conflicts {
  const overlap = (a: PlannedListener, b: PlannedListener): boolean =>
    a.port > 0 && a.port === b.port && (a.host === b.host || isWildcardHost(a.host) || isWildcardHost(b.host))
  for (const [a, b] of pairs(listeners)) {
    const named = [b, a].find(({ name }) => name !== null)
    if (named === undefined || !overlap(a, b)) continue
    yield {
      setting: SETTINGS_BY_PROTOCOL[named.protocol].list,
      problem: `the ${describeListener(a)} and the ${describeListener(b)} both use port ${a.port}; give each its own port`,
    }
  }
}

function* addressConflicts(
  config: ListenerConfig,
  listeners: readonly PlannedListener[],
  sourceOf: SourceOf,
): Conflicts {
  const { texts } = config
  const native = listeners.filter(({ protocol }) => protocol === 'native')
  const interBroker = native.find(({ isDefault }) => isDefault)!
  if (
    texts['advertised.url'] !== null &&
    parseEntries(ADVERTISED_URLS, texts['advertised.listeners']).has(interBroker.name ?? '')
  ) {
    yield {
      setting: 'advertised.listeners',
      problem: `gives the address of ${interBroker.name}, and so does ${sourceOf('advertised.url')}; remove one of them`,
    }
  }
  for (const { name, host, advertised } of native) {
    // `hostInUrl` returns null for a host that a URL cannot contain, such as `fe80::1%eth0`.
    if (hostInUrl(host) !== null || advertised !== null) continue
    yield {
      setting: 'listener.host',
      problem: `${JSON.stringify(host)} is no name or address that a URL can carry, so nothing could reach this node; an address with a zone needs ${name === null ? 'advertised.url' : 'advertised.listeners'} beside it`,
    }
  }
  // Other nodes dial this node's entry in the voter list, so that must not lead to a listener for clients.
  const voterUrl = ownVoterUrl(config)
  if (voterUrl === null) return
  const { port } = parseServerUrl(voterUrl)
  const leadsTo = (listener: PlannedListener): boolean =>
    listener.port === port ||
    (listener.advertised !== null && parseServerUrl(listener.advertised).port === port)
  const other = native.find((listener) => listener.port === port)
  if (other !== undefined && !leadsTo(interBroker)) {
    yield {
      setting: 'controller.quorum.voters',
      problem: `gives this node the port of the listener ${other.name} (${port}), but nodes use ${interBroker.name}; list the addresses of ${interBroker.name}, or set inter.broker.listener.name=${other.name}`,
    }
  }
}

function* securityConflicts({ texts }: ListenerConfig, listeners: readonly PlannedListener[]): Conflicts {
  const mapped = parseEntries(PROTOCOL_MAP, texts[PROTOCOL_MAP_SETTING])
  for (const { protocol, name, securityProtocol, tls, isDefault } of listeners) {
    if (securityProtocol === null) continue
    const setting = mapped.has(name!) ? PROTOCOL_MAP_SETTING : SETTINGS_BY_PROTOCOL[protocol].list
    const conflict = (problem: string): SettingConflict => ({
      setting,
      problem: `the listener ${name} uses ${securityProtocol}, ${problem}`,
    })
    if (tls === 'required' && texts['ssl.certificate.location'] === null)
      yield conflict('which needs a certificate; set ssl.certificate.location and ssl.key.location')
    if (securityProtocol.startsWith('SASL_') && texts.login !== 'required') {
      yield conflict(
        `but with login=${texts.login} its clients need not authenticate; set login=required, which applies to all listeners, or use ${securityProtocol.slice('SASL_'.length)}`,
      )
    }
    if (
      tls === 'off' &&
      texts['ssl.client.auth'] === 'required' &&
      texts['allow.plaintext.listeners'] !== 'true'
    ) {
      yield conflict(
        'so its clients would bypass ssl.client.auth=required; use SSL, or set allow.plaintext.listeners=true',
      )
    }
    const dialing = texts['security.inter.broker.protocol']
    if (
      protocol === 'native' &&
      isDefault &&
      dialing !== null &&
      (dialing === 'ssl') !== (tls === 'required')
    ) {
      yield conflict(
        `but security.inter.broker.protocol makes nodes connect to it with ${dialing.toUpperCase()}; remove that setting`,
      )
    }
  }
}

function pairs<T>(items: readonly T[]): readonly (readonly [T, T])[] {
  return items.flatMap((a, i) => items.slice(i + 1).map((b) => [a, b] as const))
}
