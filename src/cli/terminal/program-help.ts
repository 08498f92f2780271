// The output of `vltava --help`: the commands, grouped by task.
import { type Command, Help } from 'commander'
import { type CommandGroup, commandName } from './command-entry.ts'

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
  const width = Math.max(
    ...groups.flatMap(({ commands }) => commands.map((entry) => commandName(entry).length)),
  )
  return groups
    .map(({ task, commands }) =>
      [
        ` ${task}`,
        ...commands.map((entry) => help.formatItem(commandName(entry), width, entry.summary, help)),
      ].join('\n'),
    )
    .join('\n \n')
}

export function configureProgramHelp(program: Command, groups: readonly CommandGroup[]): void {
  program.addHelpText('after', FIRST_STEPS).configureHelp({
    formatItemList: (heading, items, help) =>
      Help.prototype.formatItemList(
        heading,
        heading === 'Commands:' ? [formatGroups(groups, help)] : items,
        help,
      ),
  })
}
