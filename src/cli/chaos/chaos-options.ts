import { splitList } from '../../base/text-list.ts'
import { isNodeSetting } from '../../core/metadata/settings/node-settings.ts'
import { unknownSettingMessage } from '../../server/setting-names.ts'
import { FAULT_ALIASES } from '../../testing/cluster/faults.ts'
import { UsageError } from '../terminal/terminal.ts'
import { parseDuration, parseInteger, parseOptionalInteger, parsePair } from '../terminal/text-options.ts'
import { CHAOS_FAULT_NAMES, type ChaosFaultName } from './chaos-schedule.ts'

export interface RawChaosOptions {
  readonly duration: string
  readonly interval: string
  readonly faults: string
  readonly seed?: string
  readonly brokers: string
  readonly partitions: string
  readonly producers: string
  readonly consumers: string
  readonly set: readonly string[]
  readonly history?: string
  readonly dataDir?: string
  readonly keep?: boolean
  readonly json?: boolean
}

export interface ChaosOptions {
  readonly durationMs: number
  readonly intervalMs: number
  readonly faults: readonly ChaosFaultName[]
  /** The seed of the fault schedule; null picks a random one. */
  readonly seed: number | null
  readonly brokers: number
  readonly partitions: number
  readonly producers: number
  readonly consumers: number
  readonly settings: Readonly<Record<string, string>>
}

const HOUR_MS = 3_600_000

/** Settings that the chaos run assigns to each node, and that --set may not override. */
const RESERVED_SETTINGS: readonly string[] = [
  'node.id',
  'log.dir',
  'listener.host',
  'listener.port',
  'advertised.url',
  'listeners',
  'controller.quorum.voters',
  'process.roles',
]

export function parseChaosOptions(given: RawChaosOptions): ChaosOptions {
  const integer = (
    name: 'brokers' | 'partitions' | 'producers' | 'consumers',
    range: { readonly min: number; readonly max: number },
  ): number => parseInteger(given[name], { option: `--${name}`, ...range })
  return {
    durationMs: parseDuration(given.duration, { option: '--duration', minMs: 1_000, maxMs: 24 * HOUR_MS }),
    intervalMs: parseDuration(given.interval, { option: '--interval', minMs: 100, maxMs: HOUR_MS }),
    faults: parseFaults(given.faults),
    seed: parseOptionalInteger(given.seed, { option: '--seed', min: 0, max: 2 ** 32 - 1 }),
    brokers: integer('brokers', { min: 1, max: 9 }),
    partitions: integer('partitions', { min: 1, max: 64 }),
    producers: integer('producers', { min: 1, max: 64 }),
    consumers: integer('consumers', { min: 0, max: 64 }),
    settings: parseSettings(given.set),
  }
}

/** These faults need SIGSTOP, which Windows does not have. */
const PAUSING_FAULTS: readonly string[] = ['pause', 'pause-kill']

export function parseFaults(
  text: string,
  platform: NodeJS.Platform = process.platform,
): readonly ChaosFaultName[] {
  const aliases = new Map<string, string>(Object.entries(FAULT_ALIASES))
  const names = new Set(splitList(text).map((name) => aliases.get(name) ?? name))
  const unsupported = platform === 'win32' ? PAUSING_FAULTS : []
  const refused = unsupported.find((name) => names.has(name))
  if (refused !== undefined)
    throw new UsageError(`--faults: ${refused} needs SIGSTOP, which Windows lacks; leave it out, or use WSL`)
  if (names.has('all')) return CHAOS_FAULT_NAMES.filter((name) => !unsupported.includes(name))
  for (const name of names.size === 0 ? [''] : names) {
    if ((CHAOS_FAULT_NAMES as readonly string[]).includes(name)) continue
    throw new UsageError(
      `--faults: there is no fault ${JSON.stringify(name)}; there are ${CHAOS_FAULT_NAMES.join(', ')}, and all`,
    )
  }
  return CHAOS_FAULT_NAMES.filter((name) => names.has(name))
}

function parseSettings(pairs: readonly string[]): Readonly<Record<string, string>> {
  const settings = pairs.map((pair) => parsePair(pair, '--set'))
  for (const { name } of settings) {
    if (RESERVED_SETTINGS.includes(name)) {
      throw new UsageError(`--set: ${name} is given to each node by the run itself`)
    }
    if (!isNodeSetting(name)) {
      throw new UsageError(`--set: ${unknownSettingMessage(name)}; "vltava serve --help" lists them`)
    }
  }
  return Object.fromEntries(settings.map(({ name, value }) => [name, value]))
}
