import { Command } from 'commander'
import { expect, it } from 'vitest'
import { COMMANDS } from '../../../src/cli/commands.ts'
import { runCommand } from '../../../src/cli/main.ts'
import { addCommands } from '../../../src/cli/terminal/command-entry.ts'
import { checkRepeatedOptions } from '../../../src/cli/terminal/repeated-options.ts'
import type { Terminal } from '../../../src/cli/terminal/terminal.ts'
import { capture } from '../capture.ts'

const withSubcommands = (command: Command): Command[] => [
  command,
  ...command.commands.flatMap(withSubcommands),
]

it('every option of every command, given twice -> both values are kept without a message, or a message names it', async () => {
  let said = ''
  const terminal = { env: {}, stderr: { write: (text: string) => (said += text) } } as unknown as Terminal
  const program = await addCommands(new Command('vltava'), COMMANDS)
  let count = 0
  for (const command of withSubcommands(program)) {
    checkRepeatedOptions(command, terminal)
    for (const option of command.options.filter(({ required, optional }) => required || optional)) {
      const flag = option.long ?? option.short!
      said = ''
      try {
        command.parseOptions([flag, 'first', flag, 'second'])
      } catch (error) {
        said = String(error)
      }
      const isKept = String(command.getOptionValue(option.attributeName())).endsWith('first,second')
      expect(said, `${command.name()} ${flag}`).toMatch(
        isKept ? /^$/ : /--\S+ is given (twice|more than once)/,
      )
      count++
    }
  }
  expect(count).toBeGreaterThan(500)
})

it.each([
  ['produce t -f a --file b', 2, /^vltava: --file is given twice/],
  ['dlq replay t -g a -g b', 2, /^vltava: --group is given twice/],
  ['topic consume t -g a -G b', 0, /^Warning: --group is given more than once/],
  ['produce t -p 0 -p 1', 0, /^Warning: --partition is given more than once/],
  ['consume t -p 0 -p 1', 2, /^vltava: --partition is given twice/],
  ['profile add p -b x -b y', 2, /^vltava: --bootstrap is given twice.*commas/],
  ['cluster recover --keep-brokers 4 --keep-brokers 5', 2, /^vltava: --keep-brokers is given twice.*commas/],
  ['produce t --acks 1 --acks all', 0, /^Warning: --acks is given more than once/],
  ['serve --set login=off --set login=required', 0, /^Warning: --set login is given more than once/],
  ['serve --set login=off --set log.level=warn', 0, /^Usage/],
  ['produce t -f a -f a -H h=1 -H h=2', 0, /^Usage/],
])('%s -> exit code %i, and %s', async (line, code, text) => {
  const result = await capture((terminal) => runCommand([...line.split(' '), '--help'], terminal))
  expect(result).toEqual({ code, text: expect.stringMatching(text) })
})
