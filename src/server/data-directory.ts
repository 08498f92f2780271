// Creates a data directory, and explains why one cannot be opened. Node's own error names a temporary file, and neither the user nor a
// remedy.
import { constants, lstatSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve, sep } from 'node:path'
import { shellQuote } from '../base/display.ts'
import { corruptMetadataLogMessage } from '../controller/corrupt-metadata-log.ts'
import { currentRunner, type Runner } from '../io/platform/node/node-process.ts'
import { GIT_IGNORE_NAME, GIT_IGNORE_TEXT } from '../io/storage/directory/git-ignore.ts'
import { CorruptLogError } from '../io/storage/segment/batch-scan.ts'
import { VltavaError } from '../model/errors.ts'
import {
  accessErrorCode,
  describeOwner,
  describeUser,
  type FoundPath,
  nearestVisible,
} from './security/input-files.ts'

/** Creates a directory that git ignores. One that exists is left alone, because it may hold the user's own files. */
export function createIgnoredDirectory(path: string): void {
  // Unresolved, "new/.." would count as created.
  const directory = resolve(path)
  if (mkdirSync(directory, { recursive: true }) !== undefined)
    writeFileSync(join(directory, GIT_IGNORE_NAME), GIT_IGNORE_TEXT)
}

const { R_OK, W_OK, X_OK, S_IRUSR, S_IWUSR, S_IRWXU } = constants
const OTHER_DIRECTORY = 'choose another data directory'

/** Has the properties of its cause, such as the code EACCES, because programs that embed a node test for them. */
class DataDirectoryError extends Error {
  constructor(message: string, cause: Error) {
    super(message, { cause })
    Object.assign(this, cause)
  }
}

/** Returns an error with the same code and a better message, or `thrown` if that is not about the directory. */
export function explainDataDirectoryError(thrown: unknown, dataDir: string, runner?: Runner): unknown {
  const directory = resolve(dataDir)
  if (
    thrown instanceof CorruptLogError &&
    isWithin(resolve(thrown.corruption.path), join(directory, 'metadata'))
  )
    return new DataDirectoryError(
      corruptMetadataLogMessage({ ...thrown.corruption, reason: thrown.reason }),
      thrown,
    )
  const error = systemErrorOf(thrown)
  // If the error has another message than its system error, some code has already explained it.
  if (typeof error?.syscall !== 'string' || error.message !== (thrown as Error).message) return thrown
  const problem = findProblem(error, directory, runner ?? currentRunner())
  if (problem === null) return thrown
  const message = `The data directory ${directory} cannot be used: ${problem} (${error.code} in ${error.syscall})`
  if (!(thrown instanceof VltavaError)) return new DataDirectoryError(message, error)
  return new VltavaError(thrown.code, message, { cause: error, definite: thrown.definite })
}

/** For the files of a partition, whose broker keeps running. Only a missing permission needs more than the broker's own advice. */
export function explainPartitionFileError(thrown: unknown, dataDir: string, runner?: Runner): string | null {
  const error = systemErrorOf(thrown)
  const isDenied = error?.code === 'EACCES' || error?.code === 'EPERM'
  return isDenied ? findProblem(error, resolve(dataDir), runner ?? currentRunner()) : null
}

/** For a command, which prints the stack of any error but a VltavaError. */
export function toStorageError(thrown: unknown): unknown {
  if (!(thrown instanceof DataDirectoryError)) return thrown
  return new VltavaError('STORAGE_ERROR', thrown.message, { cause: thrown.cause })
}

function systemErrorOf(thrown: unknown): NodeJS.ErrnoException | undefined {
  return (thrown instanceof VltavaError ? thrown.cause : thrown) as NodeJS.ErrnoException | undefined
}

function isWithin(path: string, directory: string): boolean {
  return path === directory || path.startsWith(directory.endsWith(sep) ? directory : directory + sep)
}

function findProblem(error: NodeJS.ErrnoException, directory: string, runner: Runner): string | null {
  // The error of a write names no path.
  const path = resolve(error.path ?? directory)
  const found = isWithin(path, directory) || isWithin(directory, path) ? nearestVisible(path) : null
  if (found === null) return null
  // A recursive mkdir reports ENOENT for a parent on a read-only file system.
  const isUncreated = error.code === 'ENOENT' && error.syscall === 'mkdir'
  if (isUncreated && lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true)
    return `${path} is a symbolic link to a path that does not exist. Create or mount that path, or ${OTHER_DIRECTORY}.`
  switch (isUncreated ? accessErrorCode(found.path, W_OK) : error.code) {
    case 'ENOSPC':
      return 'its disk has no free space or no free inodes. Enlarge the disk, or delete files outside the data directory.'
    case 'EDQUOT':
      return `${describeUser(runner)} has used up a disk quota. Raise the quota, or delete files outside the data directory.`
    case 'EROFS':
      return `it is on a read-only file system. Mount a writable volume there, or ${OTHER_DIRECTORY}. If the volume was writable before, look for disk errors in the kernel's log.`
    case 'EEXIST':
    case 'ENOTDIR':
      if (error.path === undefined || found.stats.isDirectory()) return null
      return `${found.path} is a file, but must be a directory. Move the file away, or ${OTHER_DIRECTORY}.`
    case 'EACCES':
    case 'EPERM':
      return error.path === undefined ? null : permissionProblem(obstacleOf(found, path), directory, runner)
    default:
      return null
  }
}

/** To rename or remove a file, a process needs access to its directory, whatever the mode of the file. */
function obstacleOf(found: FoundPath, path: string): FoundPath {
  const isAccessible = found.path === path && accessErrorCode(path, R_OK | W_OK) === undefined
  return isAccessible && found.stats.isFile() ? (nearestVisible(dirname(path)) ?? found) : found
}

/**
 * Returns the cause and a remedy. `obstacle` is the path that denies access, and `runner` the user that runs this process. The remedy is
 * mkdir if the obstacle lies above the data directory, chown if it belongs to another user, and chmod if its mode is too strict.
 */
function permissionProblem(obstacle: FoundPath, directory: string, runner: Runner): string {
  const { path, stats } = obstacle
  const { ids } = runner
  const mayEnter = !stats.isDirectory() || accessErrorCode(path, X_OK) === undefined
  const isAbove = !isWithin(path, directory)
  const action = isAbove ? (mayEnter ? 'create a directory in' : 'enter') : 'read and write'
  const cause = `${describeUser(runner)} may not ${action} ${path}${describeOwner(stats, runner)}.`
  if (ids === null || (isAbove && !mayEnter)) return `${cause} Allow that, or ${OTHER_DIRECTORY}.`
  const [owner, quoted] = [`${ids.uid}:${ids.gid}`, shellQuote(directory)]
  const advice = containerAdvice(runner, obstacle)
  if (isAbove)
    return `${cause} Run "sudo mkdir -p ${quoted} && sudo chown ${owner} ${quoted}", or ${OTHER_DIRECTORY}.${advice}`
  const content = contentOf(directory)
  if (stats.uid !== ids.uid) {
    // Never advise a chown that would hand over a directory such as /var/lib or /root with all that it holds.
    if (content === 'other') return `${cause} It holds other files, so ${OTHER_DIRECTORY}.${advice}`
    if (content === 'ours')
      return `${cause} Stop any node that uses the directory, and run "sudo chown -R ${owner} ${quoted}".${advice}`
    return `${cause} If the directory is meant for Vltava alone, run "sudo chown ${owner} ${shellQuote(path)}".${advice}`
  }
  const needed = stats.isDirectory() ? S_IRWXU : S_IRUSR | S_IWUSR
  if ((stats.mode & needed) === needed)
    return `${cause} The mode allows it, so check for an immutable file, or a security policy such as SELinux.`
  return `${cause} Run "${content === 'ours' ? `chmod -R u+rwX ${quoted}` : `chmod u+rwX ${shellQuote(path)}`}".`
}

/** Whether the directory holds the files of a node or a local cluster, or only other files. */
function contentOf(directory: string): 'ours' | 'other' | 'none or unknown' {
  try {
    const names = readdirSync(directory).filter((name) => name !== 'lost+found' && !name.startsWith('.'))
    if (names.some((name) => ['meta.json', 'cluster.json', 'cluster.secret'].includes(name))) return 'ours'
    return names.length === 0 ? 'none or unknown' : 'other'
  } catch {
    return 'none or unknown'
  }
}

function containerAdvice({ place, ids }: Runner, { stats }: FoundPath): string {
  if (place === 'kubernetes') return ` For a volume, set fsGroup: ${ids!.gid} in the pod's securityContext.`
  if (place === 'host') return ''
  const asOwner = stats.uid === 0 ? '' : `, or start the container with --user ${stats.uid}:${stats.gid}`
  return ` For a mounted directory, change the owner on the host (with rootless Podman, add :U to the mount)${asOwner}.`
}
