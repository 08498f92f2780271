// Finds the flags and environment variables that match no node setting, and suggests the setting that was probably meant.
import { editDistance } from '../base/parsing.ts'
import {
  isNodeSetting,
  NODE_SETTING_NAMES,
  type NodeSettingName,
} from '../core/metadata/settings/node-settings.ts'
import { defaultNamesOf } from '../core/metadata/settings/topic-defaults.ts'

export function environmentVariable(name: NodeSettingName): string {
  return `VLTAVA_${name.toUpperCase().replace(/[.-]/g, '_')}`
}

/** Common wrong names that edit distance would not find: `vltava serve` options and Kafka config names. */
const SETTING_BY_MISTAKEN_NAME: ReadonlyMap<string, NodeSettingName> = new Map([
  ['peers', 'controller.quorum.voters'],
  ['host', 'listener.host'],
  ['data.dir', 'log.dir'],
  ['broker.id', 'node.id'],
  ['ssl.keystore.type', 'ssl.certificate.location'],
  ['ssl.keystore.location', 'ssl.certificate.location'],
  ['ssl.keystore.certificate.chain', 'ssl.certificate.location'],
  ['ssl.keystore.key', 'ssl.key.location'],
  ['ssl.truststore.type', 'ssl.ca.location'],
  ['ssl.truststore.location', 'ssl.ca.location'],
  ['ssl.truststore.certificates', 'ssl.ca.location'],
  ['authorizer.class.name', 'authorizer'],
  ['sasl.jaas.config', 'login'],
])

/** A suggestion may differ from the given name in at most this many of every ten characters. */
const MAX_EDITS_PER_TEN_CHARACTERS = 3

/** Tries the name with other separators, the known mistakes and topic configs, a setting with all of its words, and then edit distance. */
export function nearestSetting(name: string): NodeSettingName | null {
  const given = name.toLowerCase().replaceAll(/[-_]/g, '.')
  if (isNodeSetting(given)) return given
  const other = SETTING_BY_MISTAKEN_NAME.get(given) ?? defaultNamesOf(given)[0]
  if (other !== undefined) return other
  const words = given.split('.')
  const withAllWords = NODE_SETTING_NAMES.filter((known) => words.every((word) => hasWord(known, word)))
  if (withAllWords.length > 0) return shortestName(withAllWords)
  const distances = NODE_SETTING_NAMES.map((known) => ({ known, distance: editDistance(given, known) }))
  const nearest = distances.reduce((best, next) => (next.distance < best.distance ? next : best))
  return nearest.distance * 10 <= nearest.known.length * MAX_EDITS_PER_TEN_CHARACTERS ? nearest.known : null
}

export function unknownSettingMessage(name: string): string {
  const meant = nearestSetting(name)
  return `unknown setting ${JSON.stringify(name)}${meant === null ? '' : ` (did you mean ${meant}?)`}`
}

/** Whether the setting name contains the word. Words of more than three letters may differ by one edit, such as a plural. */
function hasWord(name: string, word: string): boolean {
  return name
    .split('.')
    .some((known) => known === word || (word.length > 3 && editDistance(word, known) === 1))
}

function shortestName(names: readonly NodeSettingName[]): NodeSettingName {
  return names.reduce((best, next) => (next.length < best.length ? next : best))
}

/** Environment variables of the client commands, which `vltava serve` does not warn about. */
const CLIENT_ENV_VARIABLES: ReadonlySet<string> = new Set([
  'VLTAVA_BOOTSTRAP',
  'VLTAVA_PROFILE',
  'VLTAVA_PROFILES_FILE',
  'VLTAVA_CA',
  'VLTAVA_TLS_CERT',
  'VLTAVA_TLS_KEY',
  'VLTAVA_TLS_SERVERNAME',
  'VLTAVA_USER',
  'VLTAVA_PASSWORD',
  'VLTAVA_PASSWORD_FILE',
  'VLTAVA_SASL_MECHANISM',
  'VLTAVA_TOKEN_FILE',
])

/** Kubernetes injects variables such as VLTAVA_SERVICE_HOST and VLTAVA_PORT=tcp://... for a service named vltava. */
function isKubernetesVariable(name: string, value: string): boolean {
  return (
    /_SERVICE_(HOST|PORT(_\w+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?$/.test(name) ||
    (name.endsWith('_PORT') && /^(tcp|udp|sctp):\/\//.test(value))
  )
}

export interface UnknownSettingName {
  readonly name: string
  /** The setting to suggest; null if none is similar. */
  readonly meant: string | null
}

export function unknownEnvVariables(
  environment: Readonly<Record<string, string | number | boolean | null | undefined>>,
): readonly UnknownSettingName[] {
  const known = new Set([...NODE_SETTING_NAMES.map(environmentVariable), ...CLIENT_ENV_VARIABLES])
  return Object.entries(environment)
    .filter(
      ([name, value]) =>
        /^vltava[_.-]/i.test(name) && !known.has(name) && !isKubernetesVariable(name, String(value)),
    )
    .map(([name]) => {
      const meant = nearestSetting(name.slice('VLTAVA_'.length))
      return { name, meant: meant === null ? null : environmentVariable(meant) }
    })
}
