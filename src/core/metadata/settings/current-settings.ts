// The values that a running node has for the settings of node-settings.ts, and the forms in which its components get them.
import type { NodeId } from '../../../model/ids.ts'
import { describeAllowedRange } from './config-values.ts'
import {
  type ComponentSettings,
  DYNAMIC_SETTING_NAMES,
  type DynamicSettingName,
  type IntegerSettingName,
  isDynamicSetting,
  NODE_SETTINGS,
  type NodeSetting,
  type NodeSettingName,
  parseBoundedInteger,
  type TextSettingName,
} from './node-settings.ts'
import type { ConfigEntry } from './topic-configs.ts'
import { isTopicDefault, TOPIC_DEFAULT_NAMES } from './topic-defaults.ts'

/** The settings with which the node was started. */
export interface StaticSettings {
  readonly integers: Readonly<Record<IntegerSettingName, number>>
  readonly texts: Readonly<Record<TextSettingName, string | null>>
  /** The settings given explicitly by flag, environment variable or file. */
  readonly named: ReadonlySet<NodeSettingName>
}

interface CurrentSetting {
  readonly value: number | string | null
  /** Where the value comes from: per-node dynamic config, cluster-wide dynamic config, static setting, or default. */
  readonly source: 'broker' | 'all-brokers' | 'node' | 'default'
}

interface SettingsUpdate {
  readonly changed: readonly {
    readonly name: DynamicSettingName
    readonly from: number
    readonly to: number
  }[]
  /** The dynamic configs in the metadata that this release does not accept. */
  readonly ignored: readonly { readonly name: string; readonly value: string; readonly allowed: string }[]
}

/** Dynamic configs by node id; the key null holds the cluster-wide defaults. */
type DynamicConfigs = ReadonlyMap<NodeId | null, ReadonlyMap<string, string>>

const NO_UPDATE: SettingsUpdate = { changed: [], ignored: [] }
const MASKED_VALUE = '(hidden)'

/** A node's effective settings. Precedence: per-node dynamic config, cluster-wide dynamic config, static setting. */
export class CurrentSettings {
  readonly #staticSettings: StaticSettings
  #configs: DynamicConfigs = new Map()
  #dynamicOverrides: ReadonlyMap<NodeSettingName, CurrentSetting & { readonly value: number }> = new Map()

  constructor(staticSettings: StaticSettings) {
    this.#staticSettings = staticSettings
  }

  /** Returns a setting for DescribeConfigs. Clients see the result, so the cluster secret is masked. */
  get(name: NodeSettingName): CurrentSetting {
    const dynamic = this.#dynamicOverrides.get(name)
    if (dynamic !== undefined) return dynamic
    const { integers, texts, named } = this.#staticSettings
    const values: Readonly<Record<string, number | string | null>> = name in texts ? texts : integers
    const value = values[name] ?? null
    return {
      value: name === 'cluster.secret' && value !== null ? MASKED_VALUE : value,
      source: named.has(name) ? 'node' : 'default',
    }
  }

  /** The effective value, in the setting's configured unit. */
  value(name: IntegerSettingName): number {
    return this.#dynamicOverrides.get(name)?.value ?? this.#staticSettings.integers[name]
  }

  /** The topic defaults in this node's own configuration. They count only once the controller has adopted them. */
  staticTopicDefaults(): readonly ConfigEntry[] {
    return TOPIC_DEFAULT_NAMES.flatMap((name) => {
      const value = this.#staticSettings.texts[name]
      return typeof value === 'string' ? [{ name, value }] : []
    })
  }

  /**
   * Returns one component's settings as getters for the current values. A setting's `usedAs`, of the form `component.field`, says where it
   * belongs. Times are converted to milliseconds, and "no limit" to null. A copy of the object would miss later changes.
   */
  forComponent<Component extends string>(component: Component): ComponentSettings<Component> {
    const settings = {}
    for (const [name, row] of Object.entries(NODE_SETTINGS) as [IntegerSettingName, NodeSetting][]) {
      if (row.type !== 'integer' || !row.usedAs?.startsWith(`${component}.`)) continue
      const compute = (): number | null => {
        const value = this.value(name)
        if (value === row.noLimit) return null
        if (row.unit === 'minutes') return value * 60_000
        return row.unit === 's' ? value * 1_000 : value
      }
      // Some settings are read for every request, so the value is kept until the dynamic configs change.
      let overrides = this.#dynamicOverrides
      let current = compute()
      const get = (): number | null => {
        if (overrides === this.#dynamicOverrides) return current
        overrides = this.#dynamicOverrides
        current = compute()
        return current
      }
      Object.defineProperty(settings, row.usedAs.slice(component.length + 1), { get, enumerable: true })
    }
    return settings as ComponentSettings<Component>
  }

  /** Applies the dynamic configs of an image. Unknown names and invalid values, e.g. from a newer release, are ignored. */
  onImage({ brokerConfigs }: { readonly brokerConfigs: DynamicConfigs }): SettingsUpdate {
    if (brokerConfigs === this.#configs) return NO_UPDATE
    this.#configs = brokerConfigs
    const before = DYNAMIC_SETTING_NAMES.map((name) => this.value(name))
    const dynamicOverrides = new Map<NodeSettingName, CurrentSetting & { readonly value: number }>()
    const ignored: SettingsUpdate['ignored'][number][] = []
    const levels = [
      { nodeId: null, source: 'all-brokers' },
      { nodeId: this.#staticSettings.integers['node.id'], source: 'broker' },
    ] as const
    for (const { nodeId, source } of levels) {
      for (const [name, text] of brokerConfigs.get(nodeId) ?? []) {
        if (isTopicDefault(name)) continue
        const row = isDynamicSetting(name) ? NODE_SETTINGS[name] : null
        const value = row === null ? null : parseBoundedInteger(row, text)
        if (value !== null) dynamicOverrides.set(name as DynamicSettingName, { value, source })
        else {
          const allowed =
            row === null ? 'no setting that can be changed while a node runs' : describeAllowedRange(row)
          ignored.push({ name, value: text, allowed })
        }
      }
    }
    this.#dynamicOverrides = dynamicOverrides
    const changed = DYNAMIC_SETTING_NAMES.map((name, i) => ({ name, from: before[i]!, to: this.value(name) }))
    return { changed: changed.filter(({ from, to }) => from !== to), ignored }
  }
}

export interface AuthorizerSettings {
  readonly isOn: boolean
  readonly superUsers: ReadonlySet<string>
  readonly allowsEveryoneIfNoAcl: boolean
}

export function parseAuthorizerSettings(texts: StaticSettings['texts']): AuthorizerSettings {
  const named = (texts['super.users'] ?? '').split(';').map((principal) => principal.trim())
  return {
    isOn: texts.authorizer === 'on',
    superUsers: new Set(named.filter((principal) => principal !== '')),
    allowsEveryoneIfNoAcl: texts['allow.everyone.if.no.acl.found'] === 'true',
  }
}

/** How a node reaches any store, also the source of a restore. */
export interface StoreAccess {
  readonly endpoint: string | null
  readonly region: string | null
  readonly isPathStyle: boolean | null
  readonly credentialsFile: string | null
  readonly usesAwsChain: boolean
  readonly caFile: string | null
  readonly timeoutMs: number
  /** Absent for the bucket's default. */
  readonly encryption?: { readonly algorithm: string; readonly kmsKeyId: string | null } | undefined
}

export interface StoreSettings {
  /** null if the broker has no store. */
  readonly url: string | null
  readonly access: StoreAccess
}

export function storeSettings(read: (name: NodeSettingName) => string | number | null): StoreSettings {
  const text = (name: NodeSettingName): string | null => read(name)?.toString() ?? null
  const pathStyle = text('remote.storage.s3.path.style')
  const kmsKeyId = text('remote.storage.s3.sse.kms.key.id')
  const algorithm = text('remote.storage.s3.sse') ?? (kmsKeyId === null ? null : 'aws:kms')
  return {
    url: text('remote.storage.url'),
    access: {
      endpoint: text('remote.storage.s3.endpoint'),
      region: text('remote.storage.s3.region'),
      isPathStyle: pathStyle === null ? null : pathStyle === 'true',
      credentialsFile: text('remote.storage.s3.credentials.file'),
      usesAwsChain: text('remote.storage.s3.credentials.provider') === 'aws-chain',
      caFile: text('remote.storage.s3.ca.location'),
      timeoutMs: Number(read('remote.storage.timeout.ms')),
      encryption: algorithm === null ? undefined : { algorithm, kmsKeyId },
    },
  }
}
