// The CLI entry point: runs a command and maps its errors to exit codes (0 success, 1 failure, 2 usage error, 130 interrupted).

import { Command, CommanderError } from 'commander'
import { stackWithCauses } from '../base/errors.ts'
import { VERSION } from '../base/version.ts'
import { toVltavaError, VltavaError } from '../model/errors.ts'
import { COMMAND_GROUPS, COMMANDS } from './commands.ts'
import { addCommands } from './terminal/command-entry.ts'
import { COMMAND_HELP, configureProgramHelp } from './terminal/help.ts'
import { withFlagNames } from './terminal/output.ts'
import { checkRepeatedOptions } from './terminal/repeated-options.ts'
import { EXIT, printLinesToStderr, processTerminal, type Terminal, UsageError } from './terminal/terminal.ts'

async function buildProgram(
  args: readonly string[],
  terminal: Terminal,
  setExitCode: (code: number) => void,
): Promise<Command> {
  const program = new Command('vltava')
    .description('A Kafka-style replicated log: broker, CLI and client in one package.')
    .version(VERSION, '-V, --version')
    .showSuggestionAfterError()
    .configureHelp(COMMAND_HELP)
    .configureOutput({
      writeOut: (text) => terminal.stdout.write(text),
      writeErr: (text) => terminal.stderr.write(text),
      outputError: (text, write) => write(text + dashHint(text)),
    })
    .exitOverride()
  await addCommands(program, COMMANDS, args, (action) => async (...given) => {
    // Commander's last argument is the command itself.
    const parameters = [...given.slice(0, -1), terminal] as Parameters<typeof action>
    setExitCode((await action(...parameters)) ?? EXIT.done)
  })
  configureSubcommands(program, terminal)
  // The program's own help is configured last, so that the subcommands do not inherit it.
  configureProgramHelp(program, COMMAND_GROUPS)
  return program
}

/** A topic name may begin with "-", and then looks like an option. */
function dashHint(error: string): string {
  const word = /^error: unknown option '(-[\w.][\w./-]*)'/.exec(error)?.[1]
  return word === undefined ? '' : `(If ${word} is a name, put it after the options and "--": -- ${word})\n`
}

/** Commander does not apply exitOverride to subcommands created earlier, so copy the settings recursively. */
function configureSubcommands(command: Command, terminal: Terminal): void {
  for (const sub of command.commands) {
    sub.copyInheritedSettings(command)
    checkRepeatedOptions(sub, terminal)
    configureSubcommands(sub, terminal)
  }
}

interface UnknownCommand {
  readonly path: readonly string[]
  readonly words: readonly string[]
}

/** With a listener for this event, Commander leaves the error for an unknown command to us. */
function collectUnknownCommands(command: Command, path: readonly string[], found: UnknownCommand[]): void {
  if (command.commands.length > 0) command.on('command:*', (words: string[]) => found.push({ path, words }))
  for (const sub of command.commands) collectUnknownCommands(sub, [...path, sub.name()], found)
}

/** Only this error loads the modules of all commands, because any subcommand may be the one that was meant. */
async function reportUnknownCommand({ path, words }: UnknownCommand, terminal: Terminal): Promise<number> {
  const { unknownCommandMessage } = await import('./terminal/unknown-command.ts')
  const program = await addCommands(new Command(), COMMANDS)
  terminal.stderr.write(unknownCommandMessage(program, path, words))
  return EXIT.usage
}

/** Runs a command and returns its exit code. `args` excludes the program name. */
export async function runCommand(args: readonly string[], terminal: Terminal): Promise<number> {
  let exitCode: number = EXIT.done
  try {
    const program = await buildProgram(args, terminal, (code) => {
      exitCode = code
    })
    const unknown: UnknownCommand[] = []
    collectUnknownCommands(program, [], unknown)
    await program.parseAsync([...args], { from: 'user' })
    return unknown.length === 0 ? exitCode : await reportUnknownCommand(unknown[0]!, terminal)
  } catch (thrown) {
    return exitCodeOf(thrown, terminal)
  }
}

function exitCodeOf(thrown: unknown, terminal: Terminal): number {
  if (thrown instanceof CommanderError) {
    // An explicit --help is a success; help shown for a missing subcommand is a usage error.
    return thrown.exitCode === 0 ? EXIT.done : EXIT.usage
  }
  if (terminal.isOutputClosed()) return EXIT.done
  if (terminal.interrupted.aborted) return EXIT.interrupted
  if (thrown instanceof UsageError) {
    printLinesToStderr(terminal, `vltava: ${thrown.message}`)
    return EXIT.usage
  }
  const error = toVltavaError(thrown)
  printLinesToStderr(terminal, `vltava: ${withFlagNames(error.message)}`)
  if (error.code === 'UNKNOWN_SERVER_ERROR' && thrown instanceof Error && !(thrown instanceof VltavaError)) {
    printLinesToStderr(terminal, stackWithCauses(thrown))
  }
  return error.code === 'INVALID_ARGUMENT' || error.code === 'INVALID_CONFIG' ? EXIT.usage : EXIT.failed
}

/** Called by bin/vltava.cjs. */
export async function main(args: readonly string[]): Promise<void> {
  if (args[0] === '__complete')
    await (await import('./completion/complete.ts')).runCompletion(args.slice(1), COMMANDS, processTerminal())
  else process.exitCode = await runCommand(args, processTerminal())
}
