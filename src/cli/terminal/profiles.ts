// A profile saves the addresses, TLS files and credentials of a cluster under a name, in profiles.ini. This file decides which profile a
// command uses and how it combines with the options and the environment, and it reads and edits the file.
// Invariant: the TLS files and credentials of a profile go only to the addresses of that profile.
//
// The format is INI, because most commands read the file, and loading the YAML parser would slow their start. Reading never writes, so
// commands work on a read-only file system. Changes replace single lines, so that comments survive. Errors never quote a line, since it may
// hold a password.

import {
  closeSync,
  existsSync,
  fchownSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  type Stats,
  statSync,
  writeFileSync,
} from 'node:fs'
import { devNull } from 'node:os'
import { dirname, isAbsolute, join, resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { decodeText } from '../../base/unicode.ts'
import { parseBootstrap } from '../../client/cluster/bootstrap.ts'
import { VltavaError } from '../../model/errors.ts'
import { PROFILES_FILE_MAX_BYTES } from '../../model/limits.ts'
import { SCRAM_MECHANISMS } from '../../model/users.ts'
import { expandHome } from './secret-file.ts'
import type { AuthOptions, TlsOptions } from './security-options.ts'
import { envVar, type Terminal, UsageError, wallMs } from './terminal.ts'
import { parseChoice } from './text-options.ts'

type Environment = Pick<Terminal, 'env'>

export const PATH_FIELDS = [
  'ca',
  'tlsCert',
  'tlsKey',
  'passwordFile',
  'tokenFile',
  'clusterSecretFile',
] as const satisfies readonly ProfileField[]

export interface ChosenProfile {
  readonly name: string
  readonly profile: Profile
  readonly chosenBy: '--profile' | 'VLTAVA_PROFILE' | 'vltava profile use'
}

/**
 * The options override the environment, which overrides the *current* profile, the one that `vltava profile use` saved. Returns null if no
 * profile applies. The profiles file is read only if one may apply.
 */
export function chooseProfile(
  flags: { readonly bootstrap: string | undefined; readonly profile: string | undefined },
  terminal: Environment,
): ChosenProfile | null {
  const isOnCommandLine = flags.bootstrap !== undefined || flags.profile !== undefined
  const bootstrap = isOnCommandLine ? flags.bootstrap : envVar(terminal, 'VLTAVA_BOOTSTRAP')
  const name = isOnCommandLine ? flags.profile : envVar(terminal, 'VLTAVA_PROFILE')
  if (name === NO_PROFILE || (name === undefined && bootstrap !== undefined)) return null
  const chosenBy = isOnCommandLine ? '--profile' : 'VLTAVA_PROFILE'
  if (bootstrap !== undefined)
    throw new UsageError(
      `${isOnCommandLine ? '--bootstrap' : 'VLTAVA_BOOTSTRAP'} and ${chosenBy} both name a cluster; use one of them`,
    )
  const profiles = readProfiles(terminal)
  if (name !== undefined) return { name, profile: requireProfile(profiles, name), chosenBy }
  const { current, sections, path } = profiles
  if (current === null || current.name === NO_PROFILE) return null
  if (!sections.has(current.name))
    throw profileLineError(
      path,
      current.index,
      'the current profile is not in the file; choose one, or none, with "vltava profile use"',
    )
  return {
    name: current.name,
    profile: requireProfile(profiles, current.name),
    chosenBy: 'vltava profile use',
  }
}

/**
 * Returns the profile, or throws. Its relative paths count from the directory of the profiles file, so that they mean the same for every
 * command.
 */
export function requireProfile({ sections, path }: Profiles, name: string): Profile {
  const profile = sections.get(name)?.profile
  if (profile !== undefined) return withAbsolutePaths(profile, dirname(path))
  const known =
    sections.size === 0
      ? 'create one with "vltava profile add"'
      : `the profiles are ${[...sections.keys()].join(', ')}`
  throw new UsageError(`there is no profile ${JSON.stringify(name)}${path && ` in ${path}`}; ${known}`)
}

export function withAbsolutePaths(profile: Profile, directory: string): Profile {
  const paths = PATH_FIELDS.flatMap((field) => {
    const path = profile[field]
    return path === undefined ? [] : [[field, resolve(directory, expandHome(path))] as const]
  })
  return { ...profile, ...Object.fromEntries(paths) }
}

/**
 * The options and the environment with the profile filled in, as `resolveTls` and `resolveAuth` take them. A flag overrides a variable,
 * which overrides the profile unless --profile chose it. The returned `env` has only the password: the profile's, or the environment's if
 * the user has none saved.
 */
export function applyProfile(
  { profile, chosenBy }: ChosenProfile,
  flags: TlsOptions & AuthOptions,
  terminal: Environment,
): Environment & { readonly options: TlsOptions & AuthOptions } {
  // --profile is an option, so it overrides the variables, which may have been exported for another cluster.
  const variable = (name: string): string | undefined =>
    chosenBy === '--profile' ? undefined : envVar(terminal, name)
  const { user, tokenFile, clusterSecretFile } = flags
  // The login that the flags name, or else the variables. It replaces the profile's, unless it is empty or names the same user.
  const given: ProfileFields =
    (user ?? tokenFile ?? clusterSecretFile) === undefined
      ? { user: variable('VLTAVA_USER'), tokenFile: variable('VLTAVA_TOKEN_FILE') }
      : { user, tokenFile, clusterSecretFile }
  // Credentials are one unit: another user never gets the password of the profile.
  const isOtherUser = given.user !== undefined && given.user !== profile.user
  const login = isOtherUser || (given.tokenFile ?? given.clusterSecretFile) !== undefined ? given : profile
  const passwordFile = flags.passwordFile ?? login.passwordFile
  const lacksPassword = login.user !== undefined && login.password === undefined
  const { VLTAVA_PASSWORD, VLTAVA_PASSWORD_FILE } = terminal.env
  return {
    options: {
      ca: flags.ca ?? variable('VLTAVA_CA') ?? profile.ca,
      tlsCert: flags.tlsCert ?? variable('VLTAVA_TLS_CERT') ?? profile.tlsCert,
      tlsKey: flags.tlsKey ?? variable('VLTAVA_TLS_KEY') ?? profile.tlsKey,
      tlsServername: flags.tlsServername ?? variable('VLTAVA_TLS_SERVERNAME') ?? profile.tlsServername,
      user: login.user,
      password: flags.password,
      passwordFile,
      saslMechanism: flags.saslMechanism ?? variable('VLTAVA_SASL_MECHANISM') ?? login.saslMechanism,
      tokenFile: login.tokenFile,
      clusterSecretFile: login.clusterSecretFile,
    },
    env: lacksPassword ? { VLTAVA_PASSWORD, VLTAVA_PASSWORD_FILE } : { VLTAVA_PASSWORD: login.password },
  }
}

/** A command holds the lock for one write, so a lock of this age was left by one that was killed. */
const LOCK_STALE_MS = 20_000
const LOCK_RETRY_MS = 20
const ELSEWHERE = 'set VLTAVA_PROFILES_FILE to a file in a writable directory'

/** Null without a home directory. Only the environment counts, so a process with an empty one never finds a user's profiles. */
export function profilesPath(terminal: Environment): string | null {
  const named = envVar(terminal, 'VLTAVA_PROFILES_FILE')
  if (named !== undefined) return named === devNull ? null : resolve(expandHome(named))
  const home = envVar(terminal, 'HOME')
  const directory = [
    envVar(terminal, 'XDG_CONFIG_HOME'),
    process.platform === 'win32' ? envVar(terminal, 'APPDATA') : undefined,
    home && join(home, '.config'),
  ].find((path) => path !== undefined && isAbsolute(path))
  return directory === undefined ? null : join(directory, 'vltava', 'profiles.ini')
}

/** A file that is missing has no profiles. */
export function readProfiles(terminal: Environment): Profiles {
  const path = profilesPath(terminal)
  if (path === null) return parseProfiles('', '')
  let stats: Stats
  try {
    stats = statSync(path)
  } catch (error) {
    // After `sudo -u` and in containers, HOME often names a directory that this user cannot enter.
    const isMissing = errorCode(error) === 'ENOENT' || envVar(terminal, 'VLTAVA_PROFILES_FILE') === undefined
    if (isMissing) return parseProfiles(path, '')
    throw unreadableError(path, error)
  }
  if (!stats.isFile() || stats.size > PROFILES_FILE_MAX_BYTES)
    throw new UsageError(
      `${path} is no file of at most ${PROFILES_FILE_MAX_BYTES} bytes; check that it is the profiles file`,
    )
  if (process.platform !== 'win32' && isOpenToOthers(stats))
    throw new UsageError(
      `${path} has mode ${(stats.mode & 0o777).toString(8)}, so other users can read or change its credentials; run "chmod 600" on it`,
    )
  let bytes: Uint8Array
  try {
    bytes = readFileSync(path)
  } catch (error) {
    throw unreadableError(path, error)
  }
  return parseProfiles(path, decodeText(bytes))
}

/** The group may read a file of root, because that is how Kubernetes mounts a Secret for a pod with an fsGroup. */
export function isOpenToOthers({ mode, uid }: Pick<Stats, 'mode' | 'uid'>): boolean {
  return (mode & (uid === 0 ? 0o037 : 0o077)) !== 0
}

function unreadableError(path: string, error: unknown): UsageError {
  return new UsageError(`${path} cannot be read (${errorCode(error)}); check its owner, or use --bootstrap`)
}

function errorCode(error: unknown): string | undefined {
  return (error as NodeJS.ErrnoException).code
}

/**
 * Replaces the file with the text that `change` returns, and returns the new profiles. The new text is written to the lock file,
 * so that one rename both publishes it and releases the lock.
 */
export async function changeProfiles(
  terminal: Terminal,
  change: (profiles: Profiles) => string,
): Promise<Profiles> {
  const path = profilesPath(terminal)
  if (path === null) throw new UsageError(`there is no home directory for the profiles; ${ELSEWHERE}`)
  const changed = (): { readonly text: string; readonly profiles: Profiles } => {
    const text = change(readProfiles(terminal))
    if (Buffer.byteLength(text) > PROFILES_FILE_MAX_BYTES)
      throw new UsageError(`${path} would exceed ${PROFILES_FILE_MAX_BYTES} bytes; remove some profiles`)
    return { text, profiles: parseProfiles(path, text) }
  }
  // A change that is refused must not create the directory or the lock.
  changed()
  // Imported lazily, so that commands which only read profiles load no storage code.
  const { retryWhileBusySync } = await import('../../io/storage/files/node-busy-files.ts')
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
    // Replace the target of a symbolic link, as dotfile managers make them, and keep the link.
    const target = existsSync(path) ? realpathSync(path) : path
    const lock = `${target}.lock`
    const descriptor = await createLock(lock, terminal.interrupted)
    try {
      const profiles = writeAndClose(descriptor, target, changed)
      retryWhileBusySync(() => renameSync(lock, target))
      return profiles
    } catch (error) {
      rmSync(lock, { force: true })
      throw error
    }
  } catch (cause) {
    if (!(cause instanceof Error && 'syscall' in cause)) throw cause
    const detail = `${path} cannot be written (${errorCode(cause)}); ${ELSEWHERE}.`
    throw new VltavaError('STORAGE_ERROR', detail, { cause })
  }
}

function writeAndClose(
  descriptor: number,
  target: string,
  changed: () => { readonly text: string; readonly profiles: Profiles },
): Profiles {
  try {
    const { text, profiles } = changed()
    const old = statSync(target, { throwIfNoEntry: false })
    // Under sudo, the file must remain its owner's.
    if (old !== undefined && process.getuid?.() === 0) fchownSync(descriptor, old.uid, old.gid)
    writeFileSync(descriptor, text)
    fsyncSync(descriptor)
    return profiles
  } finally {
    closeSync(descriptor)
  }
}

/** Never takes over a stale lock: two commands could do so at once, and one of their changes would be lost. */
async function createLock(lock: string, signal: AbortSignal): Promise<number> {
  for (let waitedMs = 0; waitedMs < LOCK_STALE_MS; waitedMs += LOCK_RETRY_MS) {
    try {
      return openSync(lock, 'wx', 0o600)
    } catch (error) {
      if (errorCode(error) !== 'EEXIST') throw error
    }
    const stats = statSync(lock, { throwIfNoEntry: false })
    if (stats !== undefined && wallMs() - stats.mtimeMs > LOCK_STALE_MS) break
    await delay(LOCK_RETRY_MS, undefined, { signal })
  }
  const detail = `The profiles are locked. If no other "vltava profile" command is running, remove ${lock}.`
  throw new VltavaError('STORAGE_ERROR', detail)
}

/** Stands for "no profile" wherever a profile is named. */
export const NO_PROFILE = 'none'

/** The key of each field in the file, which is also the name of its option. */
const PROFILE_KEYS = {
  bootstrap: 'bootstrap',
  ca: 'ca',
  tlsCert: 'tls-cert',
  tlsKey: 'tls-key',
  tlsServername: 'tls-servername',
  user: 'user',
  password: 'password',
  passwordFile: 'password-file',
  saslMechanism: 'sasl-mechanism',
  tokenFile: 'token-file',
  clusterSecretFile: 'cluster-secret-file',
} as const

type ProfileField = keyof typeof PROFILE_KEYS
export type ProfileFields = { readonly [Field in ProfileField]?: string | undefined }
export type Profile = ProfileFields & { readonly bootstrap: string }

const PROFILE_FIELDS = Object.keys(PROFILE_KEYS) as readonly ProfileField[]

interface Section {
  readonly profile: Profile
  /** The indexes of the header and of the last key in `lines`. */
  readonly first: number
  readonly last: number
}

interface Profiles {
  readonly path: string
  readonly lines: readonly string[]
  readonly current: { readonly name: string; readonly index: number } | null
  readonly sections: ReadonlyMap<string, Section>
}

export function profileNameProblem(name: string): string | null {
  if (name.toLowerCase() === NO_PROFILE) return `"${NO_PROFILE}" stands for no profile; choose another name`
  return /^\w[\w.-]{0,63}$/.test(name)
    ? null
    : 'the name of a profile has 1 to 64 of the characters a-z A-Z 0-9 . _ - and does not begin with . or -'
}

function profileLineError(path: string, index: number, problem: string): UsageError {
  return new UsageError(`${path}, line ${index + 1}: ${problem}`)
}

type Fail = (problem: string) => UsageError

interface OpenSection {
  readonly profile: { [Field in ProfileField]?: string }
  readonly first: number
  last: number
}

export function parseProfiles(path: string, text: string): Profiles {
  const lines = text.trim() === '' ? [] : text.trimEnd().split(/\r\n?|\n/)
  const opened = new Map<string, OpenSection>()
  let section: OpenSection | null = null
  let current: Profiles['current'] = null
  for (const [index, line] of lines.map((one) => one.trim()).entries()) {
    const fail: Fail = (problem) => profileLineError(path, index, problem)
    if (line === '' || /^[#;]/.test(line)) continue
    if (line.startsWith('[') && line.endsWith(']')) {
      const name = line.slice(1, -1).trim()
      const problem = opened.has(name) ? `[${name}] is there already; keep one` : profileNameProblem(name)
      if (problem !== null) throw fail(problem)
      section = { profile: {}, first: index, last: index }
      opened.set(name, section)
      continue
    }
    const { key, value } = parseEntry(line, fail)
    if (section !== null) {
      section.profile[checkedField({ key, value }, section.profile, fail)] = value
      section.last = index
    } else if (key === 'current' && current === null) current = { name: value, index }
    else throw fail('only one "current = <name>" may stand before the first [profile]')
  }
  const sections = new Map<string, Section>()
  for (const [name, { profile, first, last }] of opened) {
    const problem = profileProblem(profile)
    if (problem !== null) throw profileLineError(path, first, `[${name}] ${problem}`)
    sections.set(name, { profile: profile as Profile, first, last })
  }
  return { path, lines, current, sections }
}

interface Entry {
  readonly key: string
  readonly value: string
}

function parseEntry(line: string, fail: Fail): Entry {
  if (/[\0\ufffd]/.test(line)) throw fail('this is no text in UTF-8; save the file as UTF-8')
  const at = line.indexOf('=')
  if (at < 1) throw fail('expected "[profile]", "key = value" or a comment that begins with #')
  const key = line.slice(0, at).trim().toLowerCase()
  const text = line.slice(at + 1).trim()
  if (text === '' || text === '""') throw fail('the value is empty; give one, or remove the line')
  try {
    return { key, value: text.startsWith('"') ? (JSON.parse(text) as string) : text }
  } catch {
    throw fail('a value in double quotes is a JSON string; close the quote, and write \\\\ for a backslash')
  }
}

function checkedField({ key, value }: Entry, before: ProfileFields, fail: Fail): ProfileField {
  const field = PROFILE_FIELDS.find((one) => PROFILE_KEYS[one] === key)
  if (key === 'current') throw fail('move "current" before the first [profile]')
  if (field === undefined) throw fail(`unknown key; use ${Object.values(PROFILE_KEYS).join(', ')}`)
  if (before[field] !== undefined) throw fail(`${key} is set already in this profile; set it once`)
  try {
    if (field === 'bootstrap') parseBootstrap(value)
    if (field === 'saslMechanism') parseChoice(value, SCRAM_MECHANISMS, key)
  } catch {
    const allowed = field === 'bootstrap' ? 'addresses such as host:7101' : SCRAM_MECHANISMS.join(' or ')
    throw fail(`${key} must be ${allowed}`)
  }
  return field
}

function profileProblem(profile: ProfileFields): string | null {
  const count = (...fields: readonly ProfileField[]): number =>
    fields.filter((field) => profile[field] !== undefined).length
  if (count('bootstrap') === 0) return 'has no address; add a line such as "bootstrap = host:7101"'
  if (count('user', 'tokenFile', 'clusterSecretFile') > 1)
    return 'may have only one of user, token-file and cluster-secret-file'
  if (count('password', 'passwordFile') > count('user'))
    return 'may have one of password and password-file, and needs a user for it'
  return count('tlsCert', 'tlsKey') === 1 ? 'needs both tls-cert and tls-key, or neither' : null
}

function formatValue(value: string): string {
  const isPlain = value === value.trim() && !/^"|[\p{C}\ufffd]/u.test(value)
  return isPlain ? value : JSON.stringify(value).replaceAll('\ufffd', '\\ufffd')
}

const toText = (lines: readonly string[]): string => `${lines.join('\n').trim()}\n`

/** The text with this profile added, or in the place of the one with the same name. */
export function withProfile({ lines, sections }: Profiles, name: string, profile: Profile): string {
  const entries = PROFILE_FIELDS.flatMap((field) => {
    const value = profile[field]
    return value === undefined ? [] : [`${PROFILE_KEYS[field]} = ${formatValue(value)}`]
  })
  const old = sections.get(name)
  if (old === undefined) return toText([...lines, '', `[${name}]`, ...entries])
  return toText(lines.toSpliced(old.first + 1, old.last - old.first, ...entries))
}

/** The text without this profile, which must exist. If it was the current one, no profile is current afterwards. */
export function withoutProfile({ lines, sections, current }: Profiles, name: string): string {
  const { first, last } = sections.get(name)!
  const end = lines[last + 1] === '' ? last + 1 : last
  const currentIndex = current?.name === name ? current.index : null
  return toText(lines.filter((_, index) => (index < first || index > end) && index !== currentIndex))
}

export function withCurrentProfile({ lines, current }: Profiles, name: string): string {
  const entry = name === NO_PROFILE ? [] : [`current = ${name}`]
  return toText(current === null ? [...entry, '', ...lines] : lines.toSpliced(current.index, 1, ...entry))
}
