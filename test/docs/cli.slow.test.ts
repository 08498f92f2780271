// Holds docs/reference/cli.md to the definitions of the commands.
import { describe, expect, it } from 'vitest'
import { EXIT } from '../../src/cli/terminal/terminal.ts'
import {
  commandIndex,
  commandSections,
  connectionOptions,
  descendants,
  exampleLines,
  fullName,
  loadProgram,
  markdownText,
  optionTable,
} from './cli-reference.ts'
import { expectGenerated, readDocument } from './documents.ts'
import { codeBlocks } from './markdown.ts'

const path = 'docs/reference/cli.md'
const program = await loadProgram()
const commands = descendants(program)

describe('docs/reference/cli.md', () => {
  it('the index and the commands: as in the code', () => {
    expectGenerated({ path, name: 'index', body: commandIndex(program) })
    expectGenerated({ path, name: 'commands', body: commandSections(program) })
  })

  it('the connection options: as in the code, and the same for every command that has them', () => {
    const connecting = commands.map(connectionOptions).filter((options) => options.length > 0)
    const tables = [...new Set(connecting.map(optionTable))]
    expect(tables).toHaveLength(1)
    expectGenerated({ path, name: 'connection-options', body: tables[0]! })
  })

  it('the exit codes: each has a row', () => {
    for (const exitCode of Object.values(EXIT)) expect(readDocument(path)).toContain(`\n| ${exitCode} | `)
  })

  it('every command and option: has a description', () => {
    const described = commands.flatMap((command) => [
      [fullName(command), command.description()],
      ...command.options
        .filter(({ hidden }) => !hidden)
        .map(({ flags, description }) => [flags, description]),
    ])
    expect(described.filter(([, description]) => description === '')).toEqual([])
  })

  it('the examples of --help: are shell samples of the page, which test/docs/samples.slow.test.ts checks', () => {
    const samples = codeBlocks(readDocument(path)).filter(({ language }) => language === 'sh')
    const examples = commands.flatMap(exampleLines)
    expect(examples).toContain('vltava topic alter orders --partitions 12')
    expect(samples.flatMap(({ text }) => text.split('\n'))).toEqual(expect.arrayContaining(examples))
  })

  it.each([
    [
      "a name, 'prefix*', or '*' for the user's topics",
      "a name, `'prefix*'`, or `'*'` for the user's topics",
    ],
    ['like --tls, see "produce --print-token"', 'like `--tls`, see `produce --print-token`'],
    ['in ./chaos-<seed>.jsonl, with retention.ms=7d.', 'in `./chaos-<seed>.jsonl`, with `retention.ms=7d`.'],
  ])('help text %j -> flags, values and placeholders become code', (text, markdown) => {
    expect(markdownText(text)).toBe(markdown)
  })
})
