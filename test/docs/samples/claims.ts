// Pairs each program of the manual with the check of what it claims. The checks are the files of test/docs/claims/.
import { readdirSync } from 'node:fs'
import type { StartClusterOptions } from '../../../src/testing/index.ts'
import { codeBlocks } from '../markdown.ts'
import { samplesOfSource } from './sample.ts'
import type { Check } from './sandbox.ts'

export type Claim =
  | Check
  | { readonly cluster: StartClusterOptions; readonly check: Check }
  /** The test that runs the page's blocks with the mark "runs in CI" as a whole. */
  | { readonly runBy: string }
  /** Why the sample cannot run. */
  | { readonly exception: string }

/** By the path of the page, and then by the name of the sample. */
export type Claims = Readonly<Record<string, Readonly<Record<string, Claim>>>>

const LANGUAGES = ['ts', 'js', 'html', 'sh']
/** A shell block needs no check, because many of them install software or manage machines. All of them are parsed. */
const SHELL_PREFIX = 'sh: '

/** A program is named by the heading above it, or `@example` in the source. Further ones there get " (2)", " (3)". */
export function programsOf(path: string, text: string): ReadonlyMap<string, string> {
  const isPage = path.endsWith('.md')
  const lines = text.split('\n')
  const programs = new Map<string, string>()
  let heading = '@example'
  let proseStart = 0
  for (const block of isPage ? codeBlocks(text) : samplesOfSource(path, text)) {
    const prose = lines.slice(proseStart, block.line)
    heading = prose.findLast((line) => /^#+ /.test(line))?.replace(/^#+ /, '') ?? heading
    proseStart = block.line + block.text.split('\n').length
    if (!LANGUAGES.includes(block.language)) continue
    const first = block.language === 'sh' ? SHELL_PREFIX + heading : heading
    let name = first
    for (let n = 2; programs.has(name); n++) name = `${first} (${n})`
    programs.set(name, block.text)
  }
  return programs
}

export async function loadClaims(): Promise<Claims> {
  const directory = new URL('../claims/', import.meta.url)
  const all: Record<string, Record<string, Claim>> = {}
  for (const file of readdirSync(directory).sort()) {
    const { CLAIMS }: { CLAIMS: Claims } = await import(new URL(file, directory).href)
    for (const [path, claims] of Object.entries(CLAIMS)) {
      const repeated = Object.keys(claims).find((name) => all[path]?.[name] !== undefined)
      if (repeated !== undefined) throw new Error(`${file}: "${repeated}" of ${path} already has a check`)
      all[path] = { ...all[path], ...claims }
    }
  }
  return all
}

export function problemsOfClaims(path: string, text: string, claims: Claims[string] = {}): readonly string[] {
  const programs = programsOf(path, text)
  const problemOf = (name: string): string | null => {
    const claim = claims[name]
    if (claim === undefined && name.startsWith(SHELL_PREFIX)) return null
    if (claim === undefined)
      return 'nothing runs this sample; add a check or an exception in test/docs/claims/'
    if (!programs.has(name)) return 'has a check, but no sample; rename or remove the check'
    if ('exception' in claim && claim.exception.trim() === '') return 'the exception needs a reason'
    if (!('runBy' in claim)) return null
    const { mark } = codeBlocks(text).find((block) => block.text === programs.get(name))!
    return mark === 'runs in CI' ? null : `${claim.runBy} runs only samples with the mark "runs in CI"`
  }
  return [...new Set([...programs.keys(), ...Object.keys(claims)])].flatMap((name) => {
    const problem = problemOf(name)
    return problem === null ? [] : [`${path}, "${name}": ${problem}`]
  })
}
