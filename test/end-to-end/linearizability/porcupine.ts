// Builds and runs register-checker.go.
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { outputOf } from '../../../benchmarks/peers/processes.ts'
import { goProgram } from '../../clients/installs.ts'

/** A conditional append, a get, or the read that follows all of them. The version of an absent key is empty. */
export interface RegisterOperation {
  readonly kind: 'stored' | 'conflict' | 'unknown' | 'get' | 'replica-get' | 'final-read'
  readonly expected: string
  /** The version that it wrote, may have written, read or conflicted with. */
  readonly version: string
  /** Logical times. */
  readonly call: number
  readonly return: number
}

export type History = readonly RegisterOperation[]

/** `Unknown` is a timeout. */
export type Verdict = 'Ok' | 'Illegal' | 'Unknown'

/** @param path where to save the histories */
export async function checkHistories(
  histories: readonly History[],
  path: string,
): Promise<readonly Verdict[]> {
  const files = ['go.mod', 'go.sum', 'register-checker.go']
  const checker = await goProgram(files.map((name) => fileURLToPath(new URL(name, import.meta.url))))
  writeFileSync(path, JSON.stringify(histories))
  return (await outputOf([checker, path], 'delete its directory')).trim().split('\n') as Verdict[]
}
