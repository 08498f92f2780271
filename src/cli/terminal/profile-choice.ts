// A profile saves the addresses, TLS files and credentials of a cluster under a name. This file decides which profile a command uses, and
// how it combines with the options and the environment.
// Invariant: the TLS files and credentials of a profile go only to the addresses of that profile.
import { dirname, resolve } from 'node:path'
import type { AuthOptions } from './login-options.ts'
import { readProfiles } from './profile-file.ts'
import {
  NO_PROFILE,
  type Profile,
  type ProfileField,
  type ProfileFields,
  type Profiles,
  profileLineError,
} from './profile-format.ts'
import { expandHome } from './secret-file.ts'
import { envVar, type Terminal, UsageError } from './terminal.ts'
import type { TlsOptions } from './tls-options.ts'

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

/** The options and the environment with the profile filled in, as `resolveTls` and `resolveAuth` take them. */
export function applyProfile(
  { profile, chosenBy }: ChosenProfile,
  flags: TlsOptions & AuthOptions,
  terminal: Environment,
): Environment & { readonly options: TlsOptions & AuthOptions } {
  // --profile is an option, so it overrides the variables, which may have been exported for another cluster.
  const variable = (name: string): string | undefined =>
    chosenBy === '--profile' ? undefined : envVar(terminal, name)
  const { user, tokenFile, clusterSecretFile } = flags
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
