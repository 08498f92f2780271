// The results behind the published tables: one file for each benchmark, with the latest run of each scenario.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { plural } from '../../dist/base/display.js'
import type { Result } from '../peers/results.js'
import type { ScaleResult } from '../scale/report.js'
import type { Row } from './rows.js'

export const BENCHMARKS_DIRECTORY = fileURLToPath(new URL('../../benchmarks', import.meta.url))

export interface ResultTypes {
  readonly peers: Result
  readonly queues: Row
  readonly 'job-ids': Row
  readonly keys: Row
  readonly kafka: Row
  readonly transactions: Row
  readonly 'round-trips': Row
  readonly scale: ScaleResult
}

export interface Conditions {
  /** The last commit that changed the product. */
  readonly commit: string
  readonly cores: number
  readonly versions: readonly string[]
}

export interface Run<T> extends Conditions {
  readonly results: readonly T[]
}

/** By scenario. */
export type Runs<Name extends keyof ResultTypes> = Readonly<Record<string, Run<ResultTypes[Name]>>>

export function currentConditions(peerVersions: Iterable<string>): Conditions {
  const git = (...args: readonly string[]): string =>
    spawnSync('git', [...args, '--', '../src'], {
      cwd: BENCHMARKS_DIRECTORY,
      encoding: 'utf8',
    }).stdout?.trim() ?? ''
  return {
    commit: `${git('log', '-1', '--format=%h') || 'unknown'}${git('status', '--porcelain') === '' ? '' : ' with changes'}`,
    cores: availableParallelism(),
    versions: [...new Set([`Node ${process.versions.node}`, ...peerVersions])],
  }
}

export function conditionsText(runs: readonly Conditions[]): string {
  const distinct = (texts: readonly string[]): readonly string[] => [...new Set(texts)]
  const cores = distinct(runs.map((run) => plural(run.cores, 'core'))).join(' or ')
  const versions = distinct(runs.flatMap((run) => run.versions)).join(', ')
  const commits = distinct(runs.map((run) => run.commit))
  const source =
    commits.length === 1
      ? `Vltava's source is that of commit ${commits[0]}.`
      : `The rows come from different commits of Vltava: ${commits.join(', ')}.`
  return `All processes share ${cores}: ${versions}.\n${source}`
}

export function loadRuns<Name extends keyof ResultTypes>(directory: string, name: Name): Runs<Name> {
  const file = join(directory, 'results', `${name}.json`)
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {}
}

/** Replaces these scenarios whole, so that a ratio never divides the figures of two runs. */
export function saveRuns<Name extends keyof ResultTypes>(
  directory: string,
  name: Name,
  runs: Runs<Name>,
): void {
  const file = join(directory, 'results', `${name}.json`)
  const rounded = (_key: string, value: unknown): unknown =>
    typeof value === 'number' ? Number(value.toPrecision(5)) : value
  mkdirSync(join(directory, 'results'), { recursive: true })
  // A full disk must not cost the earlier results.
  writeFileSync(`${file}.new`, `${JSON.stringify({ ...loadRuns(directory, name), ...runs }, rounded, 2)}\n`)
  renameSync(`${file}.new`, file)
}
