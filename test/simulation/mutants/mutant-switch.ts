// Mutant switching: one build contains all mutants, and a global variable selects one. A seed takes several times longer in a new
// process than in one whose code is already optimised, so the mutants must share their processes.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parseSync } from 'rolldown/utils'
import ts from 'typescript'
import { ACTIVE_MUTANT } from './active-mutant.ts'
import { mutatedSource } from './apply-mutant.ts'
import type { Mutant } from './mutant.ts'
import { repositoryUrl } from './paths.ts'

/** Works in Rolldown and in Vitest. */
interface SwitchPlugin {
  readonly name: string
  readonly enforce: 'pre'
  readonly load: (path: string) => string | null
}

export function mutantSwitchPlugin(mutants: readonly Mutant[]): SwitchPlugin {
  const paths = mutants.map(({ edit }) => fileURLToPath(new URL(edit.file, repositoryUrl)))
  return {
    name: 'mutant-switch',
    enforce: 'pre',
    load(path) {
      const inFile = mutants.filter((_, i) => paths[i] === path)
      return inFile.length === 0 ? null : switchedSource(inFile)
    },
  }
}

/**
 * The source of one module, in which each mutated function begins with a branch to a mutated copy of its body.
 * @throws Error if the text of a mutant is not inside a function, or its replacement does not parse.
 */
export function switchedSource(mutants: readonly Mutant[]): string {
  const { file } = mutants[0]!.edit
  const source = readFileSync(new URL(file, repositoryUrl), 'utf8')
  const tree = ts.createSourceFile(file, source, ts.ScriptTarget.Latest)
  const branches = mutants.map((mutant) => {
    const mutated = mutatedSource(mutant)
    const [error] = parseSync(file, mutated).errors
    if (error !== undefined) throw new Error(`Mutant ${mutant.id} does not compile: ${error.message}`)
    const start = source.indexOf(mutant.edit.text)
    const body = innermostBody(tree, start, start + mutant.edit.text.length)
    if (body === undefined)
      throw new Error(`Mutant ${mutant.id} must change the body of a function in ${file}.`)
    const position = body.statements.pos
    const copy = mutated.slice(position, body.end - 1 + mutated.length - source.length)
    return { position, text: ` if (globalThis.${ACTIVE_MUTANT} === '${mutant.id}') {${copy}; return }` }
  })
  return branches
    .sort((a, b) => b.position - a.position)
    .reduce((result, { position, text }) => result.slice(0, position) + text + result.slice(position), source)
}

function innermostBody(node: ts.Node, start: number, end: number): ts.Block | undefined {
  return ts.forEachChild(node, (child) => {
    if (start < child.pos || end > child.end) return undefined
    const isBody =
      ts.isFunctionLike(node) && ts.isBlock(child) && start >= child.statements.pos && end < child.end
    return innermostBody(child, start, end) ?? (isBody ? child : undefined)
  })
}
