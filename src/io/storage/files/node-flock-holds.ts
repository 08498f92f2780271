// File holds on Linux. A hold is a lock on a file that the kernel ends with its process, so it shows that the owner of a data directory is
// alive, even to a process in another container.
// Node has no flock, but a flock belongs to the open file and not to the process that took it. So this file runs the `flock` command of
// util-linux or BusyBox, which locks a descriptor that it inherits. The lock outlives the command, and lasts until this process closes the
// descriptor or dies.
import { spawnSync } from 'node:child_process'
import { closeSync, fstatSync, openSync, readFileSync, rmSync, writeSync } from 'node:fs'
import type { FileHolds } from './file-system.ts'

/** How long a stalled volume may block the event loop of a starting node. */
const FLOCK_TIMEOUT_MS = 5_000

export const FLOCK_HOLDS: FileHolds = { hold, isHeld }

/** Creates and locks the file. Returns the function that releases it, or null if no working lock could be taken. */
function hold(path: string): (() => void) | null {
  let fd: number | null = null
  try {
    const opened = openSync(path, 'w', 0o640)
    fd = opened
    writeSync(fd, deviceNumber(fd))
    // Check that the hold works. A volume may drop the lock when the command exits, and others would then take the owner for dead.
    if (tryFlock(fd, '-x') === true && isHeld(path) === true) return () => closeSync(opened)
  } catch {
    // This process may not spawn others. Any other cause also fails the next write, which reports it.
  }
  if (fd !== null) closeSync(fd)
  rmSync(path, { force: true })
  return null
}

/** Whether some process has locked the file; null if that cannot be told. */
function isHeld(path: string): boolean | null {
  let fd: number | null = null
  try {
    fd = openSync(path, 'r')
    // Ask for a shared lock, so that two processes that test the file at once do not take each other for the holder.
    const isFree = tryFlock(fd, '-s')
    if (isFree === false) return true
    // Two mounts of one network volume may each keep their own locks. So a free lock counts only if the holder, which wrote its device
    // number into the file, used the same device.
    return isFree === true && readFileSync(fd, 'utf8') === deviceNumber(fd) ? false : null
  } catch {
    return null
  } finally {
    if (fd !== null) closeSync(fd)
  }
}

function deviceNumber(fd: number): string {
  return `${fstatSync(fd, { bigint: true }).dev}\n`
}

/** False if another lock conflicts; null if the command is missing or fails. */
function tryFlock(fd: number, mode: '-x' | '-s'): boolean | null {
  const { status, stderr } = spawnSync('flock', [mode, '-n', '0'], {
    stdio: [fd, 'ignore', 'pipe'],
    timeout: FLOCK_TIMEOUT_MS,
  })
  if (status === 0) return true
  // BusyBox exits with 1 after any error, but is silent only about a conflict.
  return status === 1 && stderr.length === 0 ? false : null
}
