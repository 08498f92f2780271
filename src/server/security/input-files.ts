// Reads the small files that settings and options name, such as secrets, certificates and config files, with a size limit. If one cannot be
// read, the error says who this process is, and who owns the file or directory that stands in its way. The file also has the rules for the
// text of password and token files. Commands load this module too, so it imports little.
import {
  accessSync,
  closeSync,
  constants,
  createReadStream,
  openSync,
  readSync,
  type Stats,
  statSync,
} from 'node:fs'
import { dirname, resolve } from 'node:path'
import { shellQuote } from '../../base/display.ts'
import { decodeText } from '../../base/unicode.ts'
import { currentRunner, type Runner } from '../../io/platform/node/node-process.ts'
import { fileErrorCodeOf } from '../../io/storage/files/file-system.ts'

export const TLS_FILE_SETTINGS = {
  cert: 'ssl.certificate.location',
  key: 'ssl.key.location',
  ca: 'ssl.ca.location',
} as const

const CHUNK_BYTES = 64 * 1024

/** Bytes are counted while reading, because stat gives no size for a pipe or a device. `cannotBeRead` words a thrown error for users. */
export async function readBoundedFile(path: string | URL, maxBytes: number): Promise<Buffer> {
  const chunks: Buffer[] = []
  // `end` is inclusive, so this reads one extra byte, which reveals an oversized file.
  for await (const chunk of createReadStream(path, { end: maxBytes })) chunks.push(chunk as Buffer)
  return requireWithinLimit(Buffer.concat(chunks), maxBytes)
}

export function readBoundedFileSync(path: string | URL, maxBytes: number): Buffer {
  const descriptor = openSync(path, 'r')
  try {
    const chunks: Buffer[] = []
    const buffer = Buffer.alloc(CHUNK_BYTES)
    for (let total = 0; total <= maxBytes; ) {
      const length = readSync(descriptor, buffer)
      if (length === 0) break
      chunks.push(Buffer.from(buffer.subarray(0, length)))
      total += length
    }
    return requireWithinLimit(Buffer.concat(chunks), maxBytes)
  } finally {
    closeSync(descriptor)
  }
}

function requireWithinLimit(bytes: Buffer, maxBytes: number): Buffer {
  if (bytes.length <= maxBytes) return bytes
  throw new Error(`it is larger than the limit of ${maxBytes} bytes; check that this is the right file`)
}

/** Large enough for any auth token in UTF-16. The limit stops an endless read of a wrong file such as /dev/zero. */
export const CREDENTIAL_FILE_MAX_BYTES = 65_536

/** Makes the error for a problem with the file. The problem never quotes the secret. */
type InvalidFile = (problem: string) => Error

/** The text of a password or token file. Nodes and commands share these rules, so that one file means one password to both. */
export function decodeCredentialFile(bytes: Uint8Array, invalid: InvalidFile): string {
  if (bytes.length > CREDENTIAL_FILE_MAX_BYTES)
    throw invalid(`has more than ${CREDENTIAL_FILE_MAX_BYTES} bytes; name a file of one line`)
  const text = decodeText(bytes)
  if (text.trim() === '') throw invalid('is empty')
  if (/[^\P{Cc}\r\n\t]|\ufffd/u.test(text)) throw invalid('is no text in UTF-8 or UTF-16; save it as UTF-8')
  return text
}

export function parsePasswordFile(bytes: Uint8Array, invalid: InvalidFile): string {
  const [line = '', ...more] = decodeCredentialFile(bytes, invalid)
    .split(/[\r\n]/)
    .filter((one) => one.trim() !== '')
  if (more.length > 0) throw invalid('has several lines; keep only the password')
  // cmd.exe appends a space in `echo secret > file`. Reject rather than guess, which could set an unintended password.
  if (line !== line.trim()) throw invalid('has a blank before or after the password; remove it')
  return line
}

export const DIRECTORY_FOR_FILE =
  'it is a directory, so give the path of a file. Docker creates a directory if the source of a bind mount does not exist'

/**
 * The words that follow the file's name in an error, without a full stop. They name only paths that exist, because users sometimes
 * give a secret in place of its path.
 */
export function cannotBeRead(path: string, error: unknown, runner = currentRunner()): string {
  const code = fileErrorCodeOf(error)
  if (code === undefined) return `cannot be read: ${(error as Error).message}`
  return `cannot be read (${code}); ${advice(code, path, runner)}`
}

function advice(code: string, path: string, runner: Runner): string {
  if (code === 'EISDIR') return DIRECTORY_FOR_FILE
  if (code === 'ENOENT' || code === 'ENOTDIR')
    return `check the path, because no such file exists${runner.place === 'host' ? '' : ' in this container'}`
  const found = code === 'EACCES' || code === 'EPERM' ? nearestVisible(path) : null
  if (found === null) return 'check the path and its file system'
  const named = `${found.path}${describeOwner(found.stats, runner)}`
  if (found.path !== resolve(path))
    return `${describeUser(runner)} may not enter ${named}. Allow that, or move the file to another directory`
  if (found.stats.isDirectory()) return DIRECTORY_FOR_FILE
  const cause = `${describeUser(runner)} may not read ${named}`
  const { ids, place } = runner
  if (ids === null) return `${cause}. Give this user the permission to read it`
  if (place === 'kubernetes')
    return `${cause}. Set fsGroup: ${ids.gid} in the pod's securityContext, and give the file the mode 0440`
  const quoted = shellQuote(found.path)
  const isOwner = found.stats.uid === ids.uid
  if (isOwner && (found.stats.mode & constants.S_IRUSR) !== 0)
    return `${cause}. The mode allows it, so check for a security policy such as SELinux`
  const remedy = isOwner ? `chmod u+r ${quoted}` : `sudo chown ${ids.uid} ${quoted}`
  const mount =
    place === 'container'
      ? '. If the file is mounted, change it on the host (with rootless Podman, through "podman unshare")'
      : ''
  return `${cause}. Run "${remedy}"${mount}`
}

export interface FoundPath {
  readonly path: string
  readonly stats: Stats
}

export function describeUser({ name, ids }: Runner): string {
  if (ids === null) return name === null ? 'this user' : `the user ${name}`
  return name === null ? `the user with uid ${ids.uid}` : `the user ${name} (uid ${ids.uid})`
}

/** Follows a path in a message. The owner and mode that Node reports on Windows mean nothing. */
export function describeOwner({ uid, gid, mode }: Stats, { ids }: Runner): string {
  if (ids === null) return ''
  return ` (owner ${uid === 0 ? 'root' : `uid ${uid}`}, group ${gid}, mode ${(mode & 0o7777).toString(8).padStart(4, '0')})`
}

/** The path itself, or else the closest directory above it that this process can see. */
export function nearestVisible(path: string): FoundPath | null {
  for (let at = resolve(path); ; at = dirname(at)) {
    try {
      return { path: at, stats: statSync(at) }
    } catch {
      if (dirname(at) === at) return null
    }
  }
}

/** The code with which the system refuses this kind of access; undefined if it allows it. */
export function accessErrorCode(path: string, mode?: number): string | undefined {
  try {
    accessSync(path, mode)
    return undefined
  } catch (error) {
    return fileErrorCodeOf(error)
  }
}

/** Unlike `existsSync`, this does not take a path that may not be looked at for a missing one. */
export function mayExist(path: string): boolean {
  const code = accessErrorCode(path)
  return code !== 'ENOENT' && code !== 'ENOTDIR'
}
