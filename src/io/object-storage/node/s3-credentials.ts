// Finds the credentials for S3: in environment variables, in a file that is reloaded every few seconds, or through the credential chain of
// AWS's SDK. No error of this file quotes a key, or any part of a file that may contain one.
import { createReadStream } from 'node:fs'
import { buffer } from 'node:stream/consumers'
import type { Clock } from '../../../base/clock.ts'
import { messageWithCauses } from '../../../base/errors.ts'
import { decodeText } from '../../../base/unicode.ts'
import type { StoreAccess } from '../../../core/metadata/settings/current-settings.ts'
import { VltavaError } from '../../../model/errors.ts'

const FILE_SETTING = 'remote.storage.s3.credentials.file'
/** Enough for a bundle of all public CAs. The limit stops an endless read of a wrong file. */
const FILE_MAX_BYTES = 1024 * 1024
const RELOAD_INTERVAL_MS = 5_000
const CHAIN_PACKAGE = '@aws-sdk/credential-provider-node'

interface S3Credentials {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken?: string | undefined
}

export type Variables = Readonly<Record<string, string | undefined>>

/** Called for each attempt, because keys expire and rotate. */
export type CredentialSource = () => Promise<S3Credentials>

interface ChainModule {
  defaultProvider(): CredentialSource
}

export interface CredentialOptions {
  readonly clock: Clock
  /** The environment variables of the process. */
  readonly variables: Variables
  /** Loads the optional peer dependency. Without it, the package counts as not installed. */
  readonly loadChain?: () => Promise<unknown>
}

export function credentialSource(
  { usesAwsChain, credentialsFile }: Pick<StoreAccess, 'usesAwsChain' | 'credentialsFile'>,
  { clock, variables, loadChain = () => Promise.reject(new Error('no loader')) }: CredentialOptions,
): CredentialSource {
  if (usesAwsChain) return chainSource(loadChain)
  if (credentialsFile === null)
    return async () => keysOf(variables, `${FILE_SETTING} is not set, and the environment`)
  const read = reloadingFile(FILE_SETTING, credentialsFile, clock)
  return async () => keysOf(parseCredentialsFile(await read()), FILE_SETTING)
}

/** Returns a function that resolves to the file's text, as of a few seconds ago at most. */
export function reloadingFile(setting: string, path: string, clock: Clock): () => Promise<string> {
  let text: Promise<string> | null = null
  let expiresAtMs = 0
  const read = async (): Promise<string> => {
    expiresAtMs = Number.POSITIVE_INFINITY
    try {
      const bytes = await buffer(createReadStream(path, { end: FILE_MAX_BYTES }))
      if (bytes.length > FILE_MAX_BYTES) throw new Error(`it has more than ${FILE_MAX_BYTES} bytes`)
      expiresAtMs = clock.monotonicMs() + RELOAD_INTERVAL_MS
      return decodeText(bytes)
    } catch (error) {
      text = null
      throw new VltavaError('INVALID_CONFIG', `${setting} cannot be read: ${messageWithCauses(error)}`)
    }
  }
  return () => {
    if (text === null || clock.monotonicMs() >= expiresAtMs) text = read()
    return text
  }
}

/** Reads an env file, or the default profile of AWS's credentials file. */
function parseCredentialsFile(text: string): Variables {
  const values: Record<string, string> = {}
  let isDefaultProfile = true
  for (const line of text.split(/[\r\n]/).map((one) => one.trim())) {
    if (line.startsWith('[')) isDefaultProfile = line.startsWith('[default]')
    const [, name, value = ''] = /^(?:export\s+)?(aws_\w+)\s*=(.*)$/i.exec(line) ?? []
    if (name !== undefined && isDefaultProfile) values[name.toUpperCase()] = withoutQuotesAndComment(value)
  }
  return values
}

/** As in a shell, a comment begins only after a blank or a closing quote. `util.parseEnv` would cut a secret at any #. */
function withoutQuotesAndComment(value: string): string {
  return (
    /^\s*(["'])(.*?)\1\s*(?:[#;].*)?$/.exec(value)?.[2] ??
    value.replace(/(?<=\S)\s+[#;].*|^\s+[#;](\s.*)?$/, '')
  )
}

function keysOf(variables: Variables, source: string): S3Credentials {
  const optional = (name: string): string | undefined => {
    const value = variables[name]?.trim() || undefined
    // The error for an invalid header would quote it.
    if (value === undefined || /^[ -~]+$/.test(value)) return value
    throw new VltavaError('INVALID_CONFIG', `${source} has an ${name} that is not one line of ASCII`)
  }
  const required = (name: string): string => {
    const value = optional(name)
    if (value === undefined) throw new VltavaError('INVALID_CONFIG', `${source} has no ${name}`)
    return value
  }
  return {
    accessKeyId: required('AWS_ACCESS_KEY_ID'),
    secretAccessKey: required('AWS_SECRET_ACCESS_KEY'),
    sessionToken: optional('AWS_SESSION_TOKEN'),
  }
}

function chainSource(loadChain: () => Promise<unknown>): CredentialSource {
  let provider: Promise<CredentialSource> | null = null
  return async () => {
    // The provider caches its credentials, and renews them before they expire.
    provider ??= loadChain().then(
      (chain) => (chain as ChainModule).defaultProvider(),
      () => {
        const detail = `remote.storage.s3.credentials.provider=aws-chain needs the package ${CHAIN_PACKAGE}; install it beside vltava, and restart the broker`
        throw new VltavaError('INVALID_CONFIG', detail)
      },
    )
    const keys = await (await provider)().catch((error: unknown) => {
      // The message can contain the output of a credential process.
      const name = error instanceof Error ? error.name : 'unknown error'
      throw new VltavaError(
        'INVALID_CONFIG',
        `AWS's credential chain found no credentials (${name}); check the broker's IAM role`,
      )
    })
    return keysOf(
      {
        AWS_ACCESS_KEY_ID: keys.accessKeyId,
        AWS_SECRET_ACCESS_KEY: keys.secretAccessKey,
        AWS_SESSION_TOKEN: keys.sessionToken,
      },
      "AWS's credential chain",
    )
  }
}
