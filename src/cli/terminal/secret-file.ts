// Reads passwords and tokens from files, tolerating what editors and shells add. Error messages never include the secret.
import { randomBytes } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { homedir } from 'node:os'
import { addAbortSignal } from 'node:stream'
import { type Terminal, UsageError } from './terminal.ts'

/** Imported lazily, so that a command without credentials loads no code of a node. */
const loadFileRules = () => import('../../server/security/input-files.ts')

interface SecretFile {
  /** The file's path; null means stdin. */
  readonly path: string | null
  /** The option or environment variable that named the file, for error messages. */
  readonly source: string
}

export async function readPassword(file: SecretFile, terminal: Terminal): Promise<string> {
  const { parsePasswordFile } = await loadFileRules()
  return parsePasswordFile(await readBytes(file, terminal), (problem) => invalidFileError(file, problem))
}

/** Reads an auth token, removing whitespace introduced by wrapping or indentation. */
export async function readToken(file: SecretFile, terminal: Terminal): Promise<string> {
  const { decodeCredentialFile } = await loadFileRules()
  const content = decodeCredentialFile(await readBytes(file, terminal), (problem) =>
    invalidFileError(file, problem),
  )
  // Strip the quotes that `jq` prints without -r.
  const text = content.trim().replace(/^"(.*)"$/s, '$1')
  const token = text.replace(/^bearer\s/i, '').replaceAll(/\s/g, '')
  // The bearer token syntax of RFC 6750, section 2.1.
  if (!/^[\w.~+/-]+=*$/.test(token))
    throw invalidFileError(file, 'has characters that no token has; keep only the token')
  return token
}

/** A random 192-bit password that needs no quoting in a shell or a Kafka client config. */
export function randomPassword(): string {
  return randomBytes(24).toString('hex')
}

/** Expands a leading ~, which shells do not do in --password-file=~/secret. */
export function expandHome(path: string): string {
  return path.replace(/^~(?=[/\\])/, homedir)
}

async function readBytes({ path, source }: SecretFile, terminal: Terminal): Promise<Buffer> {
  const { CREDENTIAL_FILE_MAX_BYTES } = await loadFileRules()
  let bytes = Buffer.alloc(0)
  try {
    const input = path === null ? terminal.stdin : createReadStream(path)
    for await (const chunk of addAbortSignal(terminal.interrupted, input)) {
      bytes = Buffer.concat([bytes, chunk as Buffer])
      if (bytes.length > CREDENTIAL_FILE_MAX_BYTES) break
    }
    return bytes
  } catch (error) {
    // Omit the path from the message, since users sometimes pass the secret itself instead of a path.
    const { cannotBeRead } = await import('../../server/security/input-files.ts')
    throw new UsageError(`${source}: the file ${cannotBeRead(path ?? '/dev/stdin', error)}`)
  }
}

function invalidFileError({ path, source }: SecretFile, problem: string): UsageError {
  return new UsageError(`${source}: ${path ?? 'standard input'} ${problem}`)
}
