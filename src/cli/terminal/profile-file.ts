// Finds, reads and replaces profiles.ini, in which `vltava profile` saves the addresses and credentials of clusters. Reading never writes,
// so commands work on a read-only file system.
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
import { decodeText } from '../../base/text-encoding.ts'
import { VltavaError } from '../../model/errors.ts'
import { PROFILES_FILE_MAX_BYTES } from '../../model/limits.ts'
import { type Profiles, parseProfiles } from './profile-format.ts'
import { expandHome } from './secret-file.ts'
import { envVar, type Terminal, UsageError, wallMs } from './terminal.ts'

/** A command holds the lock for one write, so a lock of this age was left by one that was killed. */
const LOCK_STALE_MS = 20_000
const LOCK_RETRY_MS = 20
const ELSEWHERE = 'set VLTAVA_PROFILES_FILE to a file in a writable directory'

/** Null without a home directory. Only the environment counts, so a process with an empty one never finds a user's profiles. */
export function profilesPath(terminal: Pick<Terminal, 'env'>): string | null {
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
export function readProfiles(terminal: Pick<Terminal, 'env'>): Profiles {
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
