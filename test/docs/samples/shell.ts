// Checks shell samples without running them: their syntax with bash, and each call of vltava with the parser of the CLI.
import { spawnSync } from 'node:child_process'
import { Command, CommanderError } from 'commander'
import { COMMANDS } from '../../../src/cli/commands.ts'
import { addCommands } from '../../../src/cli/terminal/command-entry.ts'
import { problemAt, type Sample } from './sample.ts'
import { shellCommands } from './shell-words.ts'

/** The words that may stand before the name of a program: assignments, keywords and launchers. */
const PREFIX =
  /^(?:\w+=.*|!|\{|if|then|else|while|until|do|time|exec|env|nohup|sudo|npx|npm|pnpm|yarn|bunx|(?:.*\/)?node|--?[\w-]*)$/s
const VLTAVA = /^(?:vltava|.*\/\.?bin\/vltava(?:\.cjs)?|bin\/vltava\.cjs)$/

/** @returns null for a command of another program. */
function argumentsOfVltava(words: readonly string[]): readonly string[] | null {
  // In `sudo -u vltava`, the word is the name of a user.
  const start = words.findIndex((word, i) => !PREFIX.test(word) && words[i - 1] !== '-u')
  return VLTAVA.test(words[start] ?? '') ? words.slice(start + 1) : null
}

/** The real commands, with actions that do nothing. Defining them all for each call is slow, so a known name gets only its own. */
async function inertProgram(name: string | undefined): Promise<Command> {
  const program = new Command('vltava')
    .version('', '-V, --version')
    .configureOutput({ writeOut: () => {}, writeErr: () => {} })
    .exitOverride()
  const named = COMMANDS.filter((entry) => entry.name === name)
  return await addCommands(program, named.length > 0 ? named : COMMANDS)
}

async function problemOfCall(args: readonly string[]): Promise<string | null> {
  try {
    await (await inertProgram(args[0])).parseAsync([...args], { from: 'user' })
    return null
  } catch (error) {
    if (!(error instanceof CommanderError)) return isValueUnknown(args) ? null : String(error)
    if (error.exitCode === 0) return null
    if (error.code === 'commander.invalidArgument' && isValueUnknown(args)) return null
    return error.code === 'commander.help' ? 'error: missing subcommand' : error.message
  }
}

function isValueUnknown(args: readonly string[]): boolean {
  return args.some((arg) => arg.includes('$'))
}

/** @param firstLine where the script starts within the sample. */
export async function problemsOfCalls(sample: Sample, script: string, firstLine = 0): Promise<string[]> {
  const problems: string[] = []
  for (const { words, line } of shellCommands(script, firstLine)) {
    const args = argumentsOfVltava(words)
    const problem = args === null ? null : await problemOfCall(args)
    if (problem !== null) problems.push(problemAt(sample, line, `${words.join(' ')}: ${problem}`))
  }
  return problems
}

export async function problemsOfScript(sample: Sample): Promise<readonly string[]> {
  const { status, stderr, error } = spawnSync('bash', ['-n'], { input: sample.text, encoding: 'utf8' })
  if (error !== undefined) throw error
  if (status === 0) return await problemsOfCalls(sample, sample.text)
  const [, line = '1', message = stderr] = /line (\d+): (.*)/.exec(stderr) ?? []
  return [problemAt(sample, Number(line) - 1, message)]
}
