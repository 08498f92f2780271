// File holds on Windows and macOS. A hold is a lock on a file that the kernel ends with its process, so it shows that the owner of a data
// directory is alive. Node has no flock, but it passes numeric flags on to the system's `open`. The holder opens the file in a shared mode,
// so that the directory can still be copied and watched. To probe for a hold, another process tries to open the file exclusively.
import { closeSync, constants, openSync, rmSync } from 'node:fs'
import type { FileHolds } from './file-system.ts'
import { FLOCK_HOLDS } from './node-flock-holds.ts'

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
    ? FLOCK_HOLDS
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
