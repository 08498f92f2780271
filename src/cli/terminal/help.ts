// The layout of `--help`, and its parts that Commander has no method for. docs/reference/cli.md is generated from the same text.
import { type Command, Help, type HelpConfiguration } from 'commander'
import type { CommandGroup } from './command-entry.ts'

export const CONNECTION_HEADING = 'Connection:'

/** A section for `addHelpText('after', ...)`, which the help shows above the options. Tests demand one, and that its commands parse. */
export function examples(...lines: readonly string[]): string {
  return `\nExamples:\n${lines.map((line) => `  ${line}`).join('\n')}`
}

export function gatewayGreeting(url: string, topic = 'TOPIC'): string {
  return `The gateway is at ${url}\n  curl -d hello "${url}/v1/topics/${topic}/records?key=ada"\n`
}

export const isExamples = (paragraph: string): boolean => /^Examples?:\n/.test(paragraph)

/** Commander keeps the texts of `addHelpText` as listeners, and leaves the methods for those out of its types. */
const emitterOf = (command: Command): NodeJS.EventEmitter => command as unknown as NodeJS.EventEmitter

function paragraphsOf(text: string): readonly string[] {
  return text
    .split(/\n{2,}/)
    .map((paragraph) => paragraph.replaceAll(/^\n+|\n+$/g, ''))
    .filter((paragraph) => paragraph !== '')
}

/** The examples and notes that the command added with `addHelpText('after', ...)`. */
export function addedParagraphs(command: Command): readonly string[] {
  let text = ''
  emitterOf(command).emit('afterHelp', { command, error: false, write: (part: string) => (text += part) })
  return paragraphsOf(text)
}

/**
 * Reorders the sections of a command's --help: usage and description, examples, the command's own arguments and options, notes, and last
 * the connection options. Those are shared by many commands, and would otherwise bury the command's own.
 */
export const COMMAND_HELP: HelpConfiguration = {
  formatHelp(command, help) {
    const added = addedParagraphs(command)
    // Commander would print the added paragraphs once more at the end. Removing them is safe, because a process shows its help only once.
    emitterOf(command).removeAllListeners('afterHelp')
    const standard = paragraphsOf(Help.prototype.formatHelp.call(help, command, help))
    const introLength = 1 + paragraphsOf(command.description()).length
    const lists = standard.slice(introLength)
    const isShared = (paragraph: string): boolean => paragraph.startsWith(CONNECTION_HEADING)
    const ordered = [
      ...standard.slice(0, introLength),
      ...added.filter(isExamples),
      ...lists.filter((paragraph) => !isShared(paragraph)),
      ...added.filter((paragraph) => !isExamples(paragraph)),
      ...lists.filter(isShared),
    ]
    return `${ordered.join('\n\n')}\n`
  },
}

const PROGRAM_OPTIONS_WIDTH = 28

const FIRST_STEPS = `
Start here:
  vltava cluster up --detach       run three brokers on this machine
  vltava topic create notes        create a topic
  vltava produce notes hello       send a record
  vltava consume notes             read it
  vltava help produce              show the options of a command`

/**
 * Scripts find the commands between "Commands:" and the next empty line. Commander's own groups would replace that heading, so ours
 * stand below it, separated by lines that hold a space.
 */
function formatGroups(groups: readonly CommandGroup[], help: Help): string {
  const width = Math.max(...groups.flatMap(({ commands }) => commands.map((entry) => entry.name.length)))
  return groups
    .map(({ task, commands }) =>
      [` ${task}`, ...commands.map((entry) => help.formatItem(entry.name, width, entry.summary, help))].join(
        '\n',
      ),
    )
    .join('\n \n')
}

/** Makes `vltava --help` list the commands, grouped by task. */
export function configureProgramHelp(program: Command, groups: readonly CommandGroup[]): void {
  program.addHelpText('after', FIRST_STEPS).configureHelp({
    // Commander would measure the commands' arguments, which are unknown until their modules are loaded.
    padWidth: () => PROGRAM_OPTIONS_WIDTH,
    formatItemList: (heading, items, help) =>
      Help.prototype.formatItemList(
        heading,
        heading === 'Commands:' ? [formatGroups(groups, help)] : items,
        help,
      ),
  })
}
