// Reorders the sections of a command's --help: usage and description, examples, the command's own arguments and options, notes, and last
// the connection options. Those are shared by many commands, and would otherwise bury the command's own.
import { type Command, Help, type HelpConfiguration } from 'commander'
import { CONNECTION_HEADING } from './help-text.ts'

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
