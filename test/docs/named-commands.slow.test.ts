// A remedy that names a command is useless if that command does not exist.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'
import { loadProgram } from './cli-reference.ts'
import { commandsInSource, commandsInText, problemOfMention } from './named-commands.ts'

const program = await loadProgram()

function problemsIn(
  directory: string,
  pattern: RegExp,
  find: (path: string, text: string) => readonly (readonly string[])[],
): { readonly mentions: number; readonly problems: readonly string[] } {
  const paths = readdirSync(join(REPOSITORY_ROOT, directory), { recursive: true, encoding: 'utf8' })
  const results = paths
    .filter((path) => pattern.test(path))
    .flatMap((path) => {
      const text = readFileSync(join(REPOSITORY_ROOT, directory, path), 'utf8')
      if (!/vltava |command/.test(text)) return []
      return find(path, text).map((words) => ({ path, problem: problemOfMention(program, words) }))
    })
  return {
    mentions: results.length,
    problems: results.flatMap(({ path, problem }) => (problem === null ? [] : `${path}: ${problem}`)),
  }
}

const inCodeSpans = (_: string, text: string) =>
  [...text.matchAll(/`(vltava [^`]+)`/g)].flatMap(([, span]) => commandsInText(span!.replaceAll('\n', ' ')))

describe('commands that are named in', () => {
  it.each([
    ['messages', 'src', /\.ts$/, commandsInSource],
    ['the console', 'console', /\.tsx?$/, commandsInSource],
    ['the alerts', 'docs/monitoring', /\.(yml|json)$/, (_: string, text: string) => commandsInText(text)],
    ['the prose of the manual', 'docs', /\.md$/, inCodeSpans],
  ])('%s: all exist, with their options', (_, directory, pattern, find) => {
    const { mentions, problems } = problemsIn(directory, pattern, find)
    expect(problems).toEqual([])
    expect(mentions).toBeGreaterThan(0)
  })

  it.each([
    ['f("Add replicas with `vltava reassign`.")', ['vltava has no command reassign']],
    ["f('Run vltava topic grow orders.')", ['vltava topic has no command grow']],
    ['f(`Run "vltava topic delete $' + '{name} --force".`)', ['vltava topic delete has no option --force']],
    ["f({ command: a ? 'group list' : 'group show x' })", ['vltava group has no command show']],
    ["f('vltava apply uses it; see vltava config alter --topic t --set a=b, or --other')", []],
    ['// vltava reassign', []],
  ])('the source %s -> %j', (source, expected) => {
    const problems = commandsInSource('a.ts', source).map((words) => problemOfMention(program, words))
    expect(problems.filter((problem) => problem !== null)).toEqual(expected)
  })
})
