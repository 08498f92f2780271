import { Command } from 'commander'
import { expect, it, onTestFinished, vi } from 'vitest'
import { COMMANDS } from '../../src/cli/commands.ts'
import { addCommands } from '../../src/cli/terminal/command-entry.ts'

// Commander's types do not connect the declared arguments with the parameters of an action.
it('the action of every command -> takes each of its arguments, the options and the terminal', async () => {
  const action = vi.spyOn(Command.prototype, 'action')
  const { mock } = action
  onTestFinished(() => action.mockRestore())
  await addCommands(new Command(), COMMANDS, undefined, (run) => run as () => Promise<void>)
  const commands = mock.contexts as readonly Command[]
  expect(commands.length).toBeGreaterThan(COMMANDS.length)
  const wrong = commands.filter(
    ({ registeredArguments }, i) => mock.calls[i]![0].length !== registeredArguments.length + 2,
  )
  expect(wrong.map((command) => `${command.parent?.name()} ${command.name()}`)).toEqual([])
})
