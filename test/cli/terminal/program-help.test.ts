import { expect, it } from 'vitest'
import { COMMANDS } from '../../../src/cli/commands.ts'
import { runCommand } from '../../../src/cli/main.ts'
import { capture } from '../capture.ts'

async function commandSection(...args: string[]): Promise<string> {
  const { text } = await capture((terminal) => runCommand(args, terminal))
  return text.split('\nCommands:\n')[1]!.split('\n\n')[0]!
}

const namesIn = (section: string): string[] => section.match(/(?<=^ {2})[a-z][\w-]*/gm)!

it.each(['--help', 'help'])(
  '%s -> every command under a task, with produce and consume first',
  async (word) => {
    const section = await commandSection(word)
    expect(section).toMatch(/^ Send and read records\n/)
    expect(section).toMatch(/^ Run brokers\n {2}cluster /m)
    expect(namesIn(section).slice(0, 2)).toEqual(['produce', 'consume'])
    expect(namesIn(section)).toEqual(COMMANDS.map(({ name }) => name))
  },
)

it('--help of a command -> its own subcommands', async () => {
  expect(namesIn(await commandSection('timer', '--help'))).toEqual(['list', 'schedule', 'cancel', 'help'])
})
