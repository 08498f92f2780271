// Renders the Commander definitions of the CLI as Markdown.

import { Command, type Option } from 'commander'
import { COMMANDS } from '../../src/cli/commands.ts'
import { addCommands } from '../../src/cli/terminal/command-entry.ts'
import { addedParagraphs, CONNECTION_HEADING, isExamples } from '../../src/cli/terminal/help.ts'
import { code, table } from './markdown.ts'

/** The program with every command loaded. */
export function loadProgram(): Promise<Command> {
  return addCommands(new Command('vltava'), COMMANDS)
}

/** All commands below this one, each before its subcommands. */
export function descendants(command: Command): readonly Command[] {
  return command.commands.flatMap((sub) => [sub, ...descendants(sub)])
}

export function fullName(command: Command): string {
  return command.parent === null ? command.name() : `${fullName(command.parent)} ${command.name()}`
}

const isConnectionOption = (option: Option): boolean => option.helpGroupHeading === CONNECTION_HEADING
const visibleOptions = (command: Command): readonly Option[] =>
  command.options.filter(({ hidden }) => !hidden)

export function connectionOptions(command: Command): readonly Option[] {
  return visibleOptions(command).filter(isConnectionOption)
}

const bodyLines = (paragraph: string): string[] =>
  paragraph
    .split('\n')
    .slice(1)
    .map((line) => line.trim())

export function exampleLines(command: Command): readonly string[] {
  return addedParagraphs(command).filter(isExamples).flatMap(bodyLines)
}

/** What help text has to leave plain, and Markdown would either mangle or show better as code. */
const CODE_PATTERN = new RegExp(
  [
    /"(?:vltava|produce|consume) [^"]+"/, // a quoted command
    /(?<!\w)'[^']+'(?!\w)/, // a quoted value
    /\{".*\}/, // JSON
    /(?<![\w-])--[a-z][\w-]*/, // a flag
    /VLTAVA_[A-Z_]+/,
    /[\w./:-]*<[^>]+>(?:[\w./:-]*<[^>]+>)*(?:\.\w+)?/, // a path or URL with placeholders
    /[\w.:-]+=[\w.]*\w/, // name=value
    /~\/[\w./]*\w/,
    /\\\w+|%\w\b|(?<!\S)\*(?!\S)|(?<!\S)@[\w:-]+|id@host:port/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'g',
)

export function markdownText(text: string): string {
  return text.replaceAll(CODE_PATTERN, (found) => code(found.replace(/^"(.*)"$/, '$1')))
}

/** Help texts begin in lower case and have no full stop. */
function sentence(text: string): string {
  return `${markdownText(text.charAt(0).toUpperCase() + text.slice(1))}.`
}

interface OptionRow {
  readonly description: string
  readonly fallback: string
  readonly variable: string
}

/** A description may end in `(default: x, env: Y)`, where Commander's own default does not apply. */
function optionRow({ description, defaultValue, mandatory }: Option): OptionRow {
  const [suffix = '', stated, variable] =
    / \((?=default: |env: )(?:default: (.*?))?(?:(?:, )?env: (\w+))?\)$/.exec(description) ?? []
  const text = typeof defaultValue === 'string' ? defaultValue : (stated ?? '')
  const isValue = typeof defaultValue === 'string' || /^\d\S*$/.test(text)
  const fallback = isValue ? code(text) : markdownText(text)
  return {
    description: sentence(description.slice(0, description.length - suffix.length)),
    fallback: mandatory ? 'required' : fallback,
    variable: variable === undefined ? '' : code(variable),
  }
}

/** Leaves out the columns that would be empty. */
export function optionTable(options: readonly Option[]): string {
  const header = ['Option', 'Description', 'Default', 'Environment variable']
  const rows = options.map((option) => {
    const { description, fallback, variable } = optionRow(option)
    return [code(option.flags), description, fallback, variable]
  })
  const isUsed = (_: string, column: number): boolean => rows.some((row) => row[column] !== '')
  return table(
    header.filter(isUsed),
    rows.map((row) => row.filter(isUsed)),
  )
}

function argumentNames(command: Command): readonly string[] {
  return command.registeredArguments.map((argument) => {
    const name = `${argument.name()}${argument.variadic ? '...' : ''}`
    return argument.required ? `<${name}>` : `[${name}]`
  })
}

function argumentTable(command: Command): string {
  const rows = command.registeredArguments.flatMap(({ description, argChoices }, i) => {
    const choices = argChoices === undefined ? '' : ` One of ${argChoices.map(code).join(', ')}.`
    return description === '' ? [] : [[code(argumentNames(command)[i]!), sentence(description) + choices]]
  })
  return rows.length === 0 ? '' : table(['Argument', 'Description'], rows)
}

function note(paragraph: string): string {
  // `vltava serve --help` lists every setting, which has a page of its own.
  if (paragraph.startsWith('Settings for --set'))
    return '[Configuration](configuration.md#settings-of-a-node) lists the settings for `--set`, the config file and the environment.'
  if (!paragraph.includes('\n  ')) return markdownText(paragraph)
  const items = bodyLines(paragraph).map((line) => {
    const [, term, meaning] = /^(.+?) {2,}(.+)$/.exec(line) ?? []
    return term === undefined ? `- ${markdownText(line)}` : `- ${code(term)}: ${markdownText(meaning!)}`
  })
  return `${markdownText(paragraph.split('\n', 1)[0]!)}\n\n${items.join('\n')}`
}

function commandSection(command: Command): string {
  const name = fullName(command)
  const heading = `${'#'.repeat(name.split(' ').length)} ${name}`
  const notes = addedParagraphs(command)
    .filter((paragraph) => !isExamples(paragraph))
    .map(note)
  const examples = exampleLines(command)
  const options = visibleOptions(command).filter((option) => !isConnectionOption(option))
  const usage = [name, ...argumentNames(command), command.options.length === 0 ? [] : '[options]']
    .flat()
    .join(' ')
  return [
    heading,
    sentence(command.description()),
    command.commands.length === 0 ? `Usage: ${code(usage)}` : '',
    command.aliases().map((alias) => `Alias: ${code(`${fullName(command.parent!)} ${alias}`)}`),
    examples.length === 0 ? '' : ['```sh', ...examples, '```'].join('\n'),
    argumentTable(command),
    options.length === 0 ? '' : optionTable(options),
    connectionOptions(command).length === 0
      ? ''
      : 'It accepts the [connection options](#connect-to-a-cluster).',
    notes,
  ]
    .flat()
    .filter((part) => part !== '')
    .join('\n\n')
}

export function commandSections(program: Command): string {
  return descendants(program).map(commandSection).join('\n\n')
}

export function commandIndex(program: Command): string {
  const link = (command: Command): string =>
    `[${code(command.name())}](#${fullName(command).replaceAll(' ', '-')})`
  const rows = program.commands.map((command) => [
    link(command),
    sentence(command.description()),
    command.commands.map(link).join(', '),
  ])
  return table(['Command', 'Description', 'Subcommands'], rows)
}
