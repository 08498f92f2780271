// What the machine that runs the tests can do. Only Windows is probed, so that nothing is skipped by accident elsewhere.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export const IS_WINDOWS: boolean = process.platform === 'win32'

/** Windows protects files with ACLs, and Node reports mode 666 for every writable file there. */
export const HAS_FILE_MODES: boolean = !IS_WINDOWS

/** Windows can take one socket write of any size at once, and libuv shows no progress within a write there. */
export const HAS_PARTIAL_WRITES: boolean = !IS_WINDOWS

/** Windows has an `sh` only if Git's is on PATH. */
export function hasPosixShell(): boolean {
  return !IS_WINDOWS || spawnSync('sh', ['-c', 'true']).status === 0
}

/** On Windows a link to a file needs a privilege, and a junction to a directory does not. Wine creates neither. */
export function canSymlink(type: 'file' | 'junction'): boolean {
  if (!IS_WINDOWS) return true
  const directory = mkdtempSync(join(tmpdir(), 'vltava-symlink-'))
  const target = join(directory, 'target')
  try {
    if (type === 'file') writeFileSync(target, '')
    else mkdirSync(target)
    symlinkSync(target, join(directory, 'link'), type)
    return existsSync(join(directory, 'link'))
  } catch {
    return false
  } finally {
    rmSync(directory, { recursive: true })
  }
}
