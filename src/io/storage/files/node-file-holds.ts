// File holds on real disks. A hold is a lock on a file that the kernel ends with its process, so it shows that the owner of a data
// directory is alive, even to a process in another container. Node has no flock, so each system needs a detour:
//
// - On Windows and macOS, Node passes numeric flags on to the system's `open`. The holder opens the file in a shared mode, so that the
//   directory can still be copied and watched. To probe for a hold, another process tries to open the file exclusively.
// - On Linux, a flock belongs to the open file and not to the process that took it. So the `flock` command of util-linux or BusyBox locks a
//   descriptor that it inherits. The lock outlives the command, and lasts until this process closes the descriptor or dies.

import { spawnSync } from 'node:child_process'
import { closeSync, constants, fstatSync, openSync, readFileSync, rmSync, writeSync } from 'node:fs'
import type { FileHolds } from './file-system.ts'

interface HoldFlags {
  readonly hold: number
  readonly probe: number
  /** The error of a probe while the file is held. */
  readonly heldCode: string
}

/** From libuv's uv/win.h: opens the file with share mode 0. */
const UV_FS_O_EXLOCK = 0x1000_0000
/** From macOS's sys/fcntl.h: `open` also takes a flock. */
const O_SHLOCK = 0x10
const O_EXLOCK = 0x20

const FLAGS_BY_PLATFORM: Readonly<Partial<Record<NodeJS.Platform, HoldFlags>>> = {
  win32: { hold: 0, probe: UV_FS_O_EXLOCK, heldCode: 'EBUSY' },
  darwin: {
    hold: O_SHLOCK | constants.O_NONBLOCK,
    probe: O_EXLOCK | constants.O_NONBLOCK,
    heldCode: 'EAGAIN',
  },
}
const FLAGS: HoldFlags | undefined = FLAGS_BY_PLATFORM[process.platform]

export const NODE_FILE_HOLDS: FileHolds | undefined =
  process.platform === 'linux'
    ? { hold: holdWithFlock, isHeld: isFlocked }
    : FLAGS && {
        hold: (path) => holdFile(path, FLAGS),
        isHeld: isFileHeld,
      }

/**
 * Whether the file is held; null if it is missing or cannot be probed, and always on Linux. Only false is proof, because another program
 * may have the file open.
 */
export function isFileHeld(path: string): boolean | null {
  if (FLAGS === undefined) return null
  try {
    closeSync(openSync(path, constants.O_RDONLY | FLAGS.probe))
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === FLAGS.heldCode ? true : null
  }
}

/**
 * Creates and holds the file, and returns the function that ends the hold. Returns null, and leaves no file, if the volume has no holds.
 */
function holdFile(path: string, flags: HoldFlags): (() => void) | null {
  try {
    const fd = openSync(path, constants.O_RDONLY | constants.O_CREAT | flags.hold, 0o640)
    // Check that the hold works. A network volume may ignore the flags, and others would then take the running owner for dead.
    if (isFileHeld(path) === true) return () => closeSync(fd)
    closeSync(fd)
  } catch {
    // The volume has no locks. Any other cause also fails the next write, which reports it.
  }
  rmSync(path, { force: true })
  return null
}

/** How long a stalled volume may block the event loop of a starting node. */
const FLOCK_TIMEOUT_MS = 5_000

/** Creates and locks the file. Returns the function that releases it, or null if no working lock could be taken. */
function holdWithFlock(path: string): (() => void) | null {
  let fd: number | null = null
  try {
    const opened = openSync(path, 'w', 0o640)
    fd = opened
    writeSync(fd, deviceNumber(fd))
    // Check that the hold works. A volume may drop the lock when the command exits, and others would then take the owner for dead.
    if (tryFlock(fd, '-x') === true && isFlocked(path) === true) return () => closeSync(opened)
  } catch {
    // This process may not spawn others. Any other cause also fails the next write, which reports it.
  }
  if (fd !== null) closeSync(fd)
  rmSync(path, { force: true })
  return null
}

/** Whether some process has locked the file; null if that cannot be told. */
function isFlocked(path: string): boolean | null {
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
