// Finds the value of a node setting among its three sources: the command line, the environment and the config file, in that order of
// precedence. Each value comes with a description of its source, so that an error can say where to correct it.
import { isNodeSetting, type NodeSettingName } from '../core/metadata/settings/node-settings.ts'
import { VltavaError } from '../model/errors.ts'
import { environmentVariable } from './setting-names.ts'

const FILE_RANK = 2

export type ConfigSource = Readonly<Record<string, string | number | boolean | null | undefined>>

/** The places that `readConfig()` takes settings from. */
export interface ConfigSources {
  /** From the command line; highest precedence. Keys are setting names. */
  readonly flags: ConfigSource
  /** The process environment. */
  readonly environment: ConfigSource
  /** The content of the configuration file, with its path for messages. */
  readonly file: {
    /** The name of the file in error messages. */
    readonly path: string
    /** The settings in the file, by name. */
    readonly values: ConfigSource
    /** The 1-based line of each key, for error messages. */
    readonly lines?: Readonly<Record<string, number>>
  } | null
}

export interface SourcedValue {
  readonly value: string | number | boolean
  readonly source: string
}

export function invalidSettingError(source: string, problem: string, cause?: unknown): VltavaError {
  return new VltavaError('INVALID_CONFIG', `${source}: ${problem}`, { cause })
}

/** Validates the argument's shape for plain JavaScript callers. */
export function checkSources(sources: ConfigSources): void {
  const isObject = (value: unknown): boolean => typeof value === 'object' && value !== null
  const { flags, environment, file } = isObject(sources) ? sources : ({} as Partial<ConfigSources>)
  if (isObject(flags) && isObject(environment) && (file === null || isObject(file?.values))) return
  throw new VltavaError(
    'INVALID_ARGUMENT',
    'readConfig: needs flags, environment and file, such as { flags: {}, environment: process.env, file: null }.',
  )
}

export function fileLocation(file: NonNullable<ConfigSources['file']>, name: string): string {
  const line = file.lines?.[name]
  return line === undefined ? file.path : `${file.path}, line ${line}`
}

/**
 * Adds the file and the line to an error that begins with the name of a setting from the config file. Checks that span several
 * settings, or that read other files, know only that name.
 */
export function withFileLocation(thrown: unknown, sources: ConfigSources): unknown {
  if (!(thrown instanceof VltavaError) || thrown.code !== 'INVALID_CONFIG' || sources.file === null)
    return thrown
  const name = thrown.message.split(': ', 1)[0]!
  if (!isNodeSetting(name)) return thrown
  const effective = suppliedValues(name, sources).find((given) => !isEmpty(given))
  if (effective?.rank !== FILE_RANK) return thrown
  const message = `${fileLocation(sources.file, name)}, ${thrown.message}`
  return new VltavaError(thrown.code, message, { cause: thrown.cause })
}

/**
 * An empty value counts as unset: Compose files write `${HOST:-}`, and an empty host would listen on all addresses. An empty
 * voter list throws instead, because the node would form a cluster of its own.
 */
export function resolveValue(name: NodeSettingName, sources: ConfigSources): SourcedValue | null {
  for (const given of suppliedValues(name, sources)) {
    if (!isEmpty(given)) return given
    if (name === 'controller.quorum.voters') throw emptyValueError(given)
  }
  return null
}

type SecretName = 'cluster.secret' | 'cluster.secret.file'

export function isSecretName(name: NodeSettingName): name is SecretName {
  return name === 'cluster.secret' || name === 'cluster.secret.file'
}

/**
 * Finds the cluster secret in the source with the highest precedence; within a source, `cluster.secret.file` wins. Throws if only
 * empty values are set, since the node would generate a random secret.
 */
export function resolveSecret(sources: ConfigSources): (SourcedValue & { readonly name: SecretName }) | null {
  const names = ['cluster.secret.file', 'cluster.secret'] as const
  const given = names
    .flatMap((name) => suppliedValues(name, sources).map((value) => ({ ...value, name })))
    .toSorted((a, b) => a.rank - b.rank)
  const chosen = given.find((value) => !isEmpty(value))
  if (chosen === undefined && given[0] !== undefined) throw emptyValueError(given[0])
  return chosen ?? null
}

function isEmpty({ value }: SourcedValue): boolean {
  return String(value).trim() === ''
}

function emptyValueError({ source }: SourcedValue): VltavaError {
  return invalidSettingError(
    source,
    'is empty; give it a value, or remove it where this node is a cluster of its own',
  )
}

/** Highest precedence first: command line, environment, file. */
function suppliedValues(
  name: NodeSettingName,
  sources: ConfigSources,
): (SourcedValue & { readonly rank: number })[] {
  const { flags, environment, file } = sources
  const variable = environmentVariable(name)
  return [
    { value: flags[name], source: name, rank: 0 },
    { value: environment[variable], source: `environment ${variable}`, rank: 1 },
    {
      value: file?.values[name],
      source: file === null ? '' : `${fileLocation(file, name)}, ${name}`,
      rank: FILE_RANK,
    },
  ].flatMap(({ value, ...from }) => (value === undefined || value === null ? [] : [{ value, ...from }]))
}
