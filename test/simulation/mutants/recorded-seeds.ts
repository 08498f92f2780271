// killing-seeds.json: the seeds that killed each mutant before. They are hints that save a search, and may be stale.
import { readFileSync, writeFileSync } from 'node:fs'
import { repositoryUrl } from './paths.ts'

/** Each stale hint costs CI one run. */
export const RECORDED_MAX = 3

export interface RecordedKill {
  /** The latest first. An older one keeps its plan, so it is likelier to kill again than an arbitrary seed. */
  readonly seeds: readonly number[]
  /** The check that noticed. */
  readonly noticedBy: string
}

export type RecordedSeeds = Readonly<Record<string, RecordedKill>>

const url = new URL('test/simulation/mutants/killing-seeds.json', repositoryUrl)

export function readRecordedSeeds(): RecordedSeeds {
  return JSON.parse(readFileSync(url, 'utf8')) as RecordedSeeds
}

export function writeRecordedSeeds(recorded: RecordedSeeds): void {
  const lines = Object.entries(recorded).map(([id, kill]) => `  ${JSON.stringify(id)}: ${compact(kill)}`)
  writeFileSync(url, `{\n${lines.join(',\n')}\n}\n`)
}

/** As the formatter of the repository has it. */
function compact({ seeds, noticedBy }: RecordedKill): string {
  return `{ "seeds": [${seeds.join(', ')}], "noticedBy": ${JSON.stringify(noticedBy)} }`
}
