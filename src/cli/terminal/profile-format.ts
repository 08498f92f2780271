// Parses and edits the text of profiles.ini, in which `vltava profile` saves the addresses and credentials of clusters. The format is INI,
// because most commands read the file, and loading the YAML parser would slow their start. Changes replace single lines, so that comments
// survive. Errors never quote a line, since it may hold a password.
import { parseBootstrap } from '../../client/cluster/bootstrap.ts'
import { SCRAM_MECHANISMS } from '../../model/users.ts'
import { UsageError } from './terminal.ts'
import { parseChoice } from './text-options.ts'

/** Stands for "no profile" wherever a profile is named. */
export const NO_PROFILE = 'none'

/** The key of each field in the file, which is also the name of its option. */
export const PROFILE_KEYS = {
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

export type ProfileField = keyof typeof PROFILE_KEYS
export type ProfileFields = { readonly [Field in ProfileField]?: string | undefined }
export type Profile = ProfileFields & { readonly bootstrap: string }

export const PROFILE_FIELDS = Object.keys(PROFILE_KEYS) as readonly ProfileField[]

interface Section {
  readonly profile: Profile
  /** The indexes of the header and of the last key in `lines`. */
  readonly first: number
  readonly last: number
}

export interface Profiles {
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

export function profileLineError(path: string, index: number, problem: string): UsageError {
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
