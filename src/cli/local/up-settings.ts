// Validates the settings of `cluster up` before anything is created, including the environment variables that brokers inherit.
import { LISTENER_SETTINGS } from '../../core/metadata/settings/node-settings.ts'
import { type NodeConfig, readConfig } from '../../server/config.ts'
import { environmentVariable } from '../../server/setting-names.ts'
import { parseSetOptions } from '../terminal/set-option.ts'
import { type Terminal, UsageError } from '../terminal/terminal.ts'

/** Settings that the local cluster assigns to each broker, and that --set may not override. */
const RESERVED_SETTINGS = [
  'node.id',
  'log.dir',
  'listener.port',
  'controller.quorum.voters',
  'process.roles',
  'cluster.secret',
  'cluster.secret.file',
] as const

/** Listener hosts that are reachable at 127.0.0.1: that address, localhost, and the wildcard addresses. */
const LOCAL_HOSTS = /^(127\.0\.0\.1|localhost|[0.:]+)$/i

export interface ClusterUpSettings {
  /** The --set values. Empty ones are dropped, because they would override the cluster's authentication and TLS settings. */
  readonly fromSetFlags: Readonly<Record<string, string>>
  /** The --set values merged with the environment. */
  readonly config: NodeConfig
}

export function parseUpSettings(pairs: readonly string[], env: Terminal['env']): ClusterUpSettings {
  const named = Object.entries(parseSetOptions(pairs, RESERVED_SETTINGS))
  const fromSetFlags = Object.fromEntries(named.filter(([, value]) => value.trim() !== ''))
  const fixed = Object.fromEntries(RESERVED_SETTINGS.map((name) => [environmentVariable(name), undefined]))
  for (const name of Object.keys(LISTENER_SETTINGS) as (keyof typeof LISTENER_SETTINGS)[]) {
    const variable = environmentVariable(name)
    if (fromSetFlags[name] === undefined && (env[variable] ?? '').trim() === '') continue
    throw new UsageError(
      `${name} (${variable}): a local cluster assigns the listeners of its brokers; remove it, or use "vltava serve"`,
    )
  }
  const config = readConfig({ flags: fromSetFlags, environment: { ...env, ...fixed }, file: null })
  const host = config.texts['listener.host'] ?? ''
  if (!LOCAL_HOSTS.test(host)) {
    throw new UsageError(
      `listener.host (VLTAVA_LISTENER_HOST): the brokers of a local cluster meet at 127.0.0.1, got ${JSON.stringify(host)}; use 0.0.0.0 or "vltava serve"`,
    )
  }
  return { fromSetFlags, config }
}

/** Several brokers must not advertise the same address, which would misroute clients and peers. */
export function expectDistinctAddresses({ texts, integers }: NodeConfig, brokers: number): void {
  if (brokers === 1 || (texts['advertised.url'] === null && integers['kafka.advertised.port'] === 0)) return
  const name = texts['advertised.url'] === null ? 'kafka.advertised.port' : 'advertised.url'
  throw new UsageError(
    `${name} (${environmentVariable(name)}): ${brokers} brokers cannot share one address; remove it, or use "vltava serve"`,
  )
}
