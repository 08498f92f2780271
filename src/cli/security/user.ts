// `vltava user create | update | list | delete`: manages the users that log in with a password (SCRAM).
import type { Command } from 'commander'
import { plural, shellQuote } from '../../base/display.ts'
import { describeSchedule } from '../../model/timers.ts'
import { SCRAM_MECHANISMS, type ScramMechanism } from '../../model/users.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { jsonLine, table } from '../terminal/output.ts'
import { expandHome, randomPassword, readPassword } from '../terminal/secret-file.ts'
import { printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'
import { parseChoice } from '../terminal/text-options.ts'

interface UserOptions extends CommonOptions {
  readonly newPasswordFile?: string
  readonly mechanism?: string
  readonly yes?: boolean
}

export function addUserCommands(user: Command, run: RunAction): void {
  for (const [verb, description] of [
    ['create', 'create a user'],
    ['update', "change a password, which ends the user's connections and tokens"],
  ] as const) {
    withConnectionOptions(user.command(verb).argument('<name>', 'the name of the user'))
      .description(description)
      .option(
        '--new-password-file <file>',
        'a file with the new password, or - for standard input (default: generate and print a random password)',
      )
      .option(
        '--mechanism <name>',
        `store credentials only for ${SCRAM_MECHANISMS.join(' or ')} (default: both)`,
      )
      .option('--json', 'print one JSON object')
      .addHelpText('after', examples(`vltava user ${verb} alice --new-password-file alice.txt`))
      .action(run(createOrUpdate.bind(null, verb)))
  }
  withConnectionOptions(user.command('list'))
    .description('list the users')
    .option('--json', 'print one JSON array')
    .addHelpText('after', examples('vltava user list'))
    .action(run(list))
  withConnectionOptions(user.command('delete').argument('<name>', 'the name of the user'))
    .description('delete a user, which ends its connections, tokens and schedules')
    .option('--yes', 'confirm that the clients of this user are disconnected; required')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava user delete alice --yes'))
    .action(run(remove))
}

async function readNewPassword(options: UserOptions, terminal: Terminal): Promise<string | null> {
  const { newPasswordFile: path } = options
  if (path === undefined && options.password !== undefined)
    throw new UsageError('--password: others can see arguments; use --new-password-file')
  if (path === undefined && options.passwordFile !== undefined && options.user === undefined)
    throw new UsageError(
      '--password-file belongs to the login of --user; name the new password with --new-password-file',
    )
  if (path === undefined) return null
  if (path === '-' && terminal.isInputTty)
    throw new UsageError('--new-password-file: the terminal would show the password; use a pipe or a file')
  return readPassword(
    { path: path === '-' ? null : expandHome(path), source: '--new-password-file' },
    terminal,
  )
}

async function createOrUpdate(
  verb: 'create' | 'update',
  name: string,
  options: UserOptions,
  terminal: Terminal,
): Promise<void> {
  const mechanisms: readonly ScramMechanism[] =
    options.mechanism === undefined
      ? SCRAM_MECHANISMS
      : [parseChoice(options.mechanism, SCRAM_MECHANISMS, '--mechanism')]
  const given = await readNewPassword(options, terminal)
  const user = { name, mechanisms, password: given ?? randomPassword() }
  await withClient(options, terminal, ({ admin }) =>
    verb === 'create' ? admin.users.create(user) : admin.users.setPassword(user),
  )
  if (options.json === true) {
    terminal.stdout.write(jsonLine(given === null ? user : { name, mechanisms }))
    return
  }
  const done = verb === 'create' ? `Created user ${name}.` : `Changed the password of ${name}.`
  printToStderr(terminal, given === null ? `${done} The password is printed only this once.` : done)
  if (given === null) terminal.stdout.write(`${user.password}\n`)
}

async function list(options: UserOptions, terminal: Terminal): Promise<void> {
  const users = await withClient(options, terminal, ({ admin }) => admin.users.list())
  const rows = users.map(({ name, credentials }) => [
    name,
    credentials.map(({ mechanism }) => mechanism).join(),
  ])
  if (options.json === true) terminal.stdout.write(jsonLine(users))
  else if (rows.length === 0)
    printToStderr(terminal, 'There is no user. "vltava user create <name>" makes one.')
  else terminal.stdout.write(table('USER MECHANISMS', rows))
}

async function remove(name: string, options: UserOptions, terminal: Terminal): Promise<void> {
  if (options.yes !== true)
    throw new UsageError(
      `deleting user ${JSON.stringify(name)} stops its clients and schedules; add --yes if you mean it`,
    )
  const { aclCount, schedules, isComplete } = await withClient(options, terminal, async ({ admin }) => {
    // Count the user's ACLs before the deletion, because the caller may be deleting its own user.
    const { length } = await admin.acls.list({ principal: `User:${name}` })
    return { aclCount: length, ...(await admin.users.delete(name)) }
  })
  if (options.json === true) {
    const ended = schedules.map(({ topic, timerId, schedule }) => ({ topic, timerId, schedule }))
    terminal.stdout.write(jsonLine({ name, deleted: true, schedules: ended, isComplete }))
  } else if (schedules.length === 0) printToStderr(terminal, `Deleted user ${name}.`)
  else {
    printToStderr(terminal, `Deleted user ${name}, and ended its ${plural(schedules.length, 'schedule')}.`)
    const rows = schedules.map(({ topic, timerId, schedule }) => [
      topic,
      timerId,
      describeSchedule(schedule!),
    ])
    terminal.stdout.write(table('TOPIC ID SCHEDULE', rows))
  }
  if (!isComplete)
    printToStderr(
      terminal,
      'Not all of its schedules could be listed. The brokers log "schedule-ended" for each one that they end.',
    )
  if (aclCount > 0)
    printToStderr(
      terminal,
      `A new user of this name would get its ${plural(aclCount, 'rule')}; see "vltava acl remove --principal ${shellQuote(name)}".`,
    )
}
