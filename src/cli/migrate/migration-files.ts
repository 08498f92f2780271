// The files that `vltava migrate` keeps in its directory: MirrorMaker's properties for the copy to Vltava and for the copy back to Kafka,
// the secrets that those refer to, and Vltava's end offsets at the time of `vltava migrate switch`.
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { retryWhileBusySync } from '../../io/storage/files/node-busy-files.ts'
import { VltavaError } from '../../model/errors.ts'
import { formatKafkaAddress } from '../../model/kafka-address.ts'
import { expandHome } from '../terminal/secret-file.ts'
import { UsageError } from '../terminal/terminal.ts'
import { type MirrorCluster, mirrorProperties } from './mirror-properties.ts'
import type { Selection } from './selection.ts'
import type { Side, Sides } from './sides.ts'

export const DEFAULT_DIRECTORY = 'vltava-migration'

const SECRETS_FILE = 'secrets.properties'
const SWITCH_FILE = 'switch.json'

interface SwitchPoint {
  readonly clusterId: string | null
  /** The end offset of each partition on Vltava, by `partitionName`. */
  readonly endOffsets: Readonly<Record<string, number>>
}

export class MigrationFiles {
  readonly #directory: string
  readonly #secretsPath: string

  constructor(directory: string) {
    this.#directory = expandHome(directory)
    // The properties refer to this file, and a colon would end the path in such a reference. Java finds a Windows path without its drive
    // too.
    this.#secretsPath = resolve(this.#directory, SECRETS_FILE).replace(/^[A-Za-z]:/, '')
    if (directory === '' || /[:}]/.test(this.#secretsPath))
      throw new UsageError(
        '--dir: must name a directory without ":" or "}" in its path, which MirrorMaker cannot refer to',
      )
  }

  /** Writes MirrorMaker's properties and secrets for a copy from `source` to `target`. Returns the path of the properties. */
  writeMirror({ source, target }: Sides, topics: readonly string[], { excludedGroups }: Selection): string {
    const { properties, secrets } = mirrorProperties({
      source: toMirrorCluster(source),
      target: toMirrorCluster(target),
      topics,
      excludedGroups,
      secretsPath: this.#secretsPath,
    })
    if (secrets !== null) this.#write(SECRETS_FILE, secrets)
    return this.#write(mirrorFileTo(target), properties)
  }

  /**
   * Renames the properties file, so that MirrorMaker cannot be restarted with it. With both directions running, records would circle
   * forever.
   */
  retireMirror({ target }: Sides): void {
    const path = join(this.#directory, mirrorFileTo(target))
    if (existsSync(path)) renameSync(path, `${path}.done`)
  }

  writeSwitchPoint(point: SwitchPoint): void {
    this.#write(SWITCH_FILE, `${JSON.stringify(point)}\n`)
  }

  /** The end offsets at the switch. Empty if there has been no switch to this cluster. */
  readSwitchOffsets(clusterId: string | null): ReadonlyMap<string, number> {
    const path = join(this.#directory, SWITCH_FILE)
    if (!existsSync(path)) return new Map()
    try {
      const point = JSON.parse(readFileSync(path, 'utf8')) as SwitchPoint
      return new Map(point.clusterId === clusterId ? Object.entries(point.endOffsets) : [])
    } catch (error) {
      throw new UsageError(
        `--dir: ${path} cannot be read (${(error as Error).message}); restore or delete it`,
      )
    }
  }

  /** Replaces the file in one step, with one that only its owner may read. */
  #write(name: string, text: string): string {
    const path = join(this.#directory, name)
    try {
      mkdirSync(this.#directory, { recursive: true })
      rmSync(`${path}.tmp`, { force: true })
      writeFileSync(`${path}.tmp`, text, { mode: 0o600, flag: 'wx' })
      retryWhileBusySync(() => renameSync(`${path}.tmp`, path))
      return path
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      throw new VltavaError(
        'STORAGE_ERROR',
        `${path} cannot be written (${code}); name another directory with --dir.`,
      )
    }
  }
}

function mirrorFileTo({ alias }: Side): string {
  return `to-${alias}.properties`
}

function toMirrorCluster({ alias, cluster, brokerCount }: Side): MirrorCluster {
  const { bootstrap, javaProperties } = cluster.endpoint
  return {
    alias,
    bootstrap: bootstrap.map(formatKafkaAddress).join(','),
    brokers: brokerCount,
    security: javaProperties,
  }
}
