// Reads and validates the PEM files that the TLS settings name: a certificate, its private key, and the trusted CAs.
import { readFile, stat } from 'node:fs/promises'
import { type ParseCredentialsOptions, parseCredentials } from '../../io/net/node/tls-credentials.ts'
import type { PemPart, TlsCredentials } from '../../io/net/tls.ts'
import { VltavaError } from '../../model/errors.ts'
import { PEM_FILE_MAX_BYTES } from '../../model/limits.ts'
import { cannotBeRead, DIRECTORY_FOR_FILE, TLS_FILE_SETTINGS } from './input-files.ts'

export interface TlsFiles extends Omit<ParseCredentialsOptions, 'nowMs'> {
  readonly paths: Readonly<Record<PemPart, string | null>>
}

/** Errors name the setting and the file. */
export async function readTlsFiles(files: TlsFiles): Promise<TlsCredentials> {
  return {
    cert: await readPemFile(files, 'cert'),
    key: await readPemFile(files, 'key'),
    ca: await readPemFile(files, 'ca'),
  }
}

/** Also validates the PEM contents. Errors name the setting and the file. */
export function parseTlsFiles(files: TlsFiles, content: TlsCredentials, nowMs: number): TlsCredentials {
  const names = { cert: fileLabel(files, 'cert'), key: fileLabel(files, 'key'), ca: fileLabel(files, 'ca') }
  return parseCredentials(content, { names, code: files.code, nowMs })
}

export async function loadCaFile(path: string, nowMs: number): Promise<TlsCredentials> {
  const paths = { ca: path, cert: null, key: null }
  const files: TlsFiles = { paths, names: TLS_FILE_SETTINGS, code: 'INVALID_CONFIG' }
  return parseTlsFiles(files, await readTlsFiles(files), nowMs)
}

function fileLabel({ names, paths }: TlsFiles, part: PemPart): string {
  return paths[part] === null ? names[part] : `${names[part]} (${paths[part]})`
}

async function readPemFile(files: TlsFiles, part: PemPart): Promise<string | undefined> {
  const path = files.paths[part]
  if (path === null) return undefined
  // Reject inline PEM early: later error messages quote the path, and must not leak a key.
  if (path.includes('-----BEGIN'))
    throw new VltavaError(files.code, `${files.names[part]}: takes the path of a file, not its content.`)
  let problem = `is no file of at most ${PEM_FILE_MAX_BYTES} bytes; name a PEM file`
  try {
    const found = await stat(path)
    if (found.isDirectory()) problem = DIRECTORY_FOR_FILE
    // Reading as UTF-8 also works for UTF-16 files, whose blocks the PEM parser still finds.
    if (found.isFile() && found.size <= PEM_FILE_MAX_BYTES) return await readFile(path, 'utf8')
  } catch (error) {
    problem = cannotBeRead(path, error)
  }
  throw new VltavaError(files.code, `${fileLabel(files, part)}: ${problem}.`)
}
