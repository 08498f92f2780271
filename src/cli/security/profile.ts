// `vltava profile add | use | list | current | remove`. A profile saves the addresses, TLS options and credentials of a cluster under a
// name. Commands that name no cluster use the current profile.
import { statSync } from 'node:fs'
import type { Command } from 'commander'
import { parseBootstrap } from '../../client/cluster/bootstrap.ts'
import {
  addClusterOptions,
  bootstrapOption,
  type CommonOptions,
  resolveTarget,
} from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { table } from '../terminal/output.ts'
import {
  changeProfiles,
  NO_PROFILE,
  type Profile,
  type ProfileFields,
  parseProfiles,
  profileNameProblem,
  readProfiles,
  requireProfile,
  withAbsolutePaths,
  withCurrentProfile,
  withoutProfile,
  withProfile,
} from '../terminal/profiles.ts'
import { expandHome, readPassword } from '../terminal/secret-file.ts'
import { resolveAuth, resolveTls } from '../terminal/security-options.ts'
import { envVar, printJson, printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'

interface AddOptions extends CommonOptions {
  readonly passwordStdin?: boolean
  readonly use?: boolean
  readonly replace?: boolean
}

const FILE_HELP =
  '\nThe profiles are in ~/.config/vltava/profiles.ini, or below XDG_CONFIG_HOME or APPDATA. VLTAVA_PROFILES_FILE names another file.'

export function addProfileCommands(profile: Command, run: RunAction): void {
  profile.addHelpText('after', FILE_HELP)
  addClusterOptions(
    profile.command('add').alias('create').argument('<name>', 'the name of the profile'),
    'env: VLTAVA_BOOTSTRAP',
  )
    .description('save the addresses, TLS options and credentials of a cluster under a name')
    .option('--password-stdin', 'read the password of --user from standard input, and save it in the profile')
    .option('--use', 'also make it the current profile')
    .option('--replace', 'replace the profile of this name, if there is one')
    .addHelpText(
      'after',
      examples(
        'vltava profile add staging -b staging-1:7101,staging-2:7101 --use',
        'vltava profile add prod -b wss://broker1:7101 --ca ca.pem --user alice --password-file alice.txt',
      ),
    )
    .action(run(add))
  profile
    .command('use')
    .argument('<name>', 'the name of the profile, or "none" to use no profile')
    .description('choose the profile for commands that name no cluster')
    .addHelpText('after', examples('vltava profile use prod', 'vltava profile use none'))
    .action(run(use))
  profile
    .command('list')
    .alias('ls')
    .description('list the profiles without their secrets, and mark the current one')
    .option('--json', 'print one JSON array')
    .addHelpText('after', examples('vltava profile list'))
    .action(run(list))
  profile
    .command('current')
    .description('print the name of the profile that commands use in this shell, or "none"')
    .option('--json', 'print one JSON object, which includes the addresses')
    .addHelpText('after', examples('vltava profile current'))
    .action(run(current))
  profile
    .command('remove')
    .aliases(['delete', 'rm'])
    .argument('<name>', 'the name of the profile')
    .description('remove a profile; the files that it names are kept')
    .addHelpText('after', examples('vltava profile remove prod'))
    .action(run(remove))
}

async function add(name: string, options: AddOptions, terminal: Terminal): Promise<void> {
  const problem = profileNameProblem(name)
  if (problem !== null) throw new UsageError(problem)
  const profile = await profileFromOptions(options, terminal)
  const { path, current: chosen } = await changeProfiles(terminal, (profiles) => {
    if (profiles.sections.has(name) && options.replace !== true)
      throw new UsageError(`there is a profile "${name}" already; add --replace to replace it`)
    const text = withProfile(profiles, name, profile)
    return options.use === true ? withCurrentProfile(parseProfiles(profiles.path, text), name) : text
  })
  printToStderr(
    terminal,
    `Saved profile ${name} in ${path}: ${profile.bootstrap}, ${authenticationText(profile) ?? 'no credentials'}.`,
  )
  if (chosen?.name === name) reportCurrent(name, terminal)
  else printToStderr(terminal, `Use it with --profile ${name}, or run "vltava profile use ${name}".`)
}

/**
 * Builds a profile of what any other command would connect with, given these options and this environment. Each file is read once, so that
 * a wrong one is reported now.
 */
async function profileFromOptions(options: AddOptions, terminal: Terminal): Promise<Profile> {
  const bootstrap = bootstrapOption(options) ?? envVar(terminal, 'VLTAVA_BOOTSTRAP')
  if (bootstrap === undefined)
    throw new UsageError('a profile needs the address of a broker; give --bootstrap, such as -b broker1:7101')
  parseBootstrap(bootstrap)
  const tls = {
    ca: options.ca ?? envVar(terminal, 'VLTAVA_CA'),
    tlsCert: options.tlsCert ?? envVar(terminal, 'VLTAVA_TLS_CERT'),
    tlsKey: options.tlsKey ?? envVar(terminal, 'VLTAVA_TLS_KEY'),
    tlsServername: (options.tlsServername ?? envVar(terminal, 'VLTAVA_TLS_SERVERNAME')) || undefined,
  }
  await resolveTls(tls, terminal, bootstrap)
  return withAbsolutePaths({ ...tls, ...(await credentials(options, terminal)), bootstrap }, process.cwd())
}

/**
 * Validates the credentials as a command would, and returns the fields to save. A file is saved by its path. A password from standard
 * input, the environment or a pipe is saved itself.
 */
async function credentials(options: AddOptions, terminal: Terminal): Promise<ProfileFields> {
  const user = options.user ?? envVar(terminal, 'VLTAVA_USER')
  const otherSecret = options.passwordFile ?? options.tokenFile ?? options.clusterSecretFile
  if (options.passwordStdin === true && (user === undefined || otherSecret !== undefined))
    throw new UsageError('--password-stdin needs --user, and no other password, token or secret')
  const piped = options.passwordStdin === true ? await pipedPassword(terminal) : undefined
  const passwordFile =
    piped === undefined ? (options.passwordFile ?? envVar(terminal, 'VLTAVA_PASSWORD_FILE')) : undefined
  const password = piped ?? envVar(terminal, 'VLTAVA_PASSWORD')
  // A user may be saved without a password, which each command then takes from the environment. A stand-in passes the validation.
  const standIn = user === undefined ? undefined : 'not saved'
  const env = { ...terminal.env, VLTAVA_PASSWORD: password ?? standIn, VLTAVA_PASSWORD_FILE: passwordFile }
  const auth = await resolveAuth(options, { ...terminal, env })
  if (auth === null) return {}
  if ('user' in auth) {
    const saslMechanism = auth.mechanism
    if (passwordFile === undefined) return { user, saslMechanism, password }
    return {
      user,
      saslMechanism,
      ...(isLasting(passwordFile) ? { passwordFile } : { password: auth.password }),
    }
  }
  const { clusterSecretFile, tokenFile = envVar(terminal, 'VLTAVA_TOKEN_FILE') } = options
  if (!isLasting(clusterSecretFile ?? tokenFile!))
    throw new UsageError('a profile keeps the path of a token or a cluster secret; give a file, not a pipe')
  return clusterSecretFile === undefined ? { tokenFile } : { clusterSecretFile }
}

function pipedPassword(terminal: Terminal): Promise<string> {
  if (terminal.isInputTty)
    throw new UsageError(
      '--password-stdin: a terminal would show the password; pipe it in, or use --password-file',
    )
  return readPassword({ path: null, source: '--password-stdin' }, terminal)
}

/** Whether a later command can read the path too, unlike a pipe or a descriptor of this process. */
function isLasting(path: string): boolean {
  const isDescriptor = /^\/(?:dev\/(?:stdin|fd\/)|proc\/self\/)/.test(path)
  return !isDescriptor && statSync(expandHome(path), { throwIfNoEntry: false })?.isFile() === true
}

async function use(name: string, _options: object, terminal: Terminal): Promise<void> {
  const isUnchanged = name === NO_PROFILE && readProfiles(terminal).current === null
  if (!isUnchanged) {
    await changeProfiles(terminal, (profiles) => {
      if (name !== NO_PROFILE) requireProfile(profiles, name)
      return withCurrentProfile(profiles, name)
    })
  }
  reportCurrent(name, terminal)
}

function reportCurrent(name: string, terminal: Terminal): void {
  printToStderr(terminal, name === NO_PROFILE ? 'No profile is current.' : `The current profile is ${name}.`)
  warnIfOverridden(terminal)
}

function warnIfOverridden(terminal: Terminal): void {
  for (const variable of ['VLTAVA_BOOTSTRAP', 'VLTAVA_PROFILE']) {
    if (envVar(terminal, variable) !== undefined)
      printToStderr(terminal, `Warning: ${variable} is set, and overrides the current profile in this shell.`)
  }
}

function list(options: CommonOptions, terminal: Terminal): void {
  const profiles = readProfiles(terminal)
  const listed = [...profiles.sections.keys()].toSorted().map((name) => {
    const { password, ...profile } = requireProfile(profiles, name)
    return {
      name,
      isCurrent: name === profiles.current?.name,
      ...profile,
      hasPassword: password !== undefined,
    }
  })
  if (options.json === true) printJson(terminal, listed)
  else if (listed.length === 0)
    printToStderr(terminal, 'There is no profile. "vltava profile add" saves one.')
  else {
    const rows = listed.map(({ name, isCurrent, bootstrap, ca }) => [
      name,
      isCurrent ? 'yes' : 'no',
      bootstrap,
      ca ?? null,
      authenticationText(requireProfile(profiles, name)),
    ])
    terminal.stdout.write(table('NAME CURRENT BOOTSTRAP CA AUTHENTICATION', rows))
    if (profiles.current !== null) warnIfOverridden(terminal)
  }
}

function authenticationText(profile: Profile): string | null {
  const { user, password, passwordFile, tokenFile, clusterSecretFile, tlsCert } = profile
  if (password !== undefined) return `user ${user} with a saved password`
  if (user !== undefined) return `user ${user} with the password in ${passwordFile ?? 'VLTAVA_PASSWORD'}`
  if (tokenFile !== undefined) return `the token in ${tokenFile}`
  if (clusterSecretFile !== undefined) return `the cluster secret in ${clusterSecretFile}`
  return tlsCert === undefined ? null : `the certificate in ${tlsCert}`
}

function current(options: CommonOptions, terminal: Terminal): void {
  const { bootstrap, chosen } = resolveTarget({}, terminal)
  if (options.json === true)
    printJson(terminal, { name: chosen?.name ?? null, chosenBy: chosen?.chosenBy ?? null, bootstrap })
  else terminal.stdout.write(`${chosen?.name ?? NO_PROFILE}\n`)
}

async function remove(name: string, _options: object, terminal: Terminal): Promise<void> {
  let wasCurrent = false
  await changeProfiles(terminal, (profiles) => {
    requireProfile(profiles, name)
    wasCurrent = profiles.current?.name === name
    return withoutProfile(profiles, name)
  })
  printToStderr(terminal, `Removed profile ${name}.`)
  if (wasCurrent) reportCurrent(NO_PROFILE, terminal)
}
