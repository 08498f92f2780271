// Facts for errors about files: who this process is, and who owns the file or directory that stands in its way.
import { accessSync, type Stats, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { Runner } from '../../io/platform/node/node-process.ts'
import { fileErrorCodeOf } from '../../io/storage/files/file-system.ts'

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
