// The content of a data directory's lock file, and whether the process that it names still runs (ADR 98). The kernel offers two proofs. One
// is the pid, with the boot id and the start time. The other is the hold: a lock of the operating system that the owner keeps on the file
// `lock.<id>`, and that ends with its process. A hold also works between the containers of one machine.
// If neither decides, the process that wants the lock creates a probe file and waits whether the owner removes it (directory-lock.ts).
import type { Process, ProcessIdentity } from '../../../base/process.ts'
import { type FileDependencies, isObject } from '../files/atomic-file.ts'
import { joinPath, readSmallFile } from '../files/file-system.ts'

export interface LockOwner extends ProcessIdentity {
  /** Random; unique to one attempt to take the lock. */
  readonly id: string
  /** The absolute path of the directory as its owner sees it; null in a lock written by release 0.1.0. */
  readonly directory: string | null
  /** Absent before release 0.5.0. An owner that has this field also responds to probes. */
  readonly pidNamespace?: string | undefined
  readonly hostName?: string | undefined
}

interface LockReader extends FileDependencies {
  readonly process: Pick<Process, 'isRunning'> & Partial<Pick<Process, 'identity' | 'pidNamespace'>>
}

export const LOCK_NAME = 'lock'

/** Linux reuses no pid below this, so a node that has one was started in a container. */
const CONTAINER_PID_LIMIT = 300

export function holdName({ id }: LockOwner): string {
  return `${LOCK_NAME}.${id}`
}

export function probeName({ id }: LockOwner): string {
  return `${LOCK_NAME}.probe-${id}`
}

/** The file that a process creates to take over this owner's lock, and then renames to `lock`. */
export function successorName({ id }: LockOwner): string {
  return `${LOCK_NAME}.after-${id}`
}

export function isLockName(name: string): boolean {
  return name === LOCK_NAME || /^lock\.[A-Za-z0-9_-]+(\.tmp)?$/.test(name)
}

export function parseLockOwner(json: string): LockOwner | null {
  let content: unknown
  try {
    content = JSON.parse(json)
  } catch {
    return null
  }
  if (!isObject(content)) return null
  const { id, bootId, pid, startTime, directory, pidNamespace, hostName } = content
  if (typeof id !== 'string' || !/^[A-Za-z0-9_-]+$/.test(id)) return null
  if (typeof bootId !== 'string' || typeof pid !== 'number' || typeof startTime !== 'string') return null
  return {
    id,
    bootId,
    pid,
    startTime,
    directory: typeof directory === 'string' ? directory : null,
    ...(typeof pidNamespace === 'string' && { pidNamespace }),
    ...(typeof hostName === 'string' && { hostName }),
  }
}

/** Resolves to null if the lock is missing or damaged. */
export async function readLockOwner(
  { fileSystem, cpu }: FileDependencies,
  directory: string,
): Promise<LockOwner | null> {
  const bytes = await readSmallFile(fileSystem, joinPath(directory, LOCK_NAME))
  return bytes === null ? null : parseLockOwner(cpu.decodeUtf8(bytes))
}

/** @returns the pid of the lock's owner if that is known to run on this machine, or null. */
export async function readLockOwnerPid(reader: LockReader, directory: string): Promise<number | null> {
  const owner = await readLockOwner(reader, directory)
  return owner !== null && ownerLiveness(reader, directory, owner) === 'alive' ? owner.pid : null
}

/** Whether the owner's pid is known to mean nothing to this process. */
export function isInOtherPidNamespace({ process }: LockReader, { pidNamespace }: LockOwner): boolean {
  const areBothKnown = pidNamespace !== undefined && process.pidNamespace !== undefined
  return areBothKnown && pidNamespace !== process.pidNamespace
}

/** A frozen process counts as alive. If the liveness is `unknown`, only a probe can decide. */
type Liveness = 'alive' | 'dead' | 'unknown'

/** Whether the owner still runs. There are three cases: its pid is in another namespace, is not in use, or is in use. */
export function ownerLiveness(reader: LockReader, directory: string, owner: LockOwner): Liveness {
  if (isInOtherPidNamespace(reader, owner)) return livenessByHold(reader, directory, owner)
  if (!reader.process.isRunning(owner)) return livenessOfUnusedPid(reader, directory, owner)
  // Without a boot id or a start time, the pid may belong to another process by now. A hold that has ended shows that.
  const mayPidBeReused = owner.bootId === '' || owner.startTime === ''
  return mayPidBeReused && holdState(reader, directory, owner) === 'free' ? 'dead' : 'alive'
}

function livenessByHold(reader: LockReader, directory: string, owner: LockOwner): Liveness {
  // A shared volume may not carry holds from one machine to another.
  const isSameKernel = owner.bootId !== '' && owner.bootId === reader.process.identity?.bootId
  const hold = isSameKernel ? holdState(reader, directory, owner) : 'unknown'
  if (hold === 'unknown') return 'unknown'
  return hold === 'held' ? 'alive' : 'dead'
}

function livenessOfUnusedPid(reader: LockReader, directory: string, owner: LockOwner): Liveness {
  // A reader has no pid namespace if no other container or machine can reach its disk.
  if (reader.process.pidNamespace === undefined) return 'dead'
  // A lock from before release 0.5.0 names no namespace, so only a low pid suggests that its owner is in another container.
  if (owner.pidNamespace === undefined) return owner.pid < CONTAINER_PID_LIMIT ? 'unknown' : 'dead'
  // A hold may mean that the owner is hidden in /proc, or is still exiting. But it proves nothing, because on Windows any program may
  // have the file open.
  return holdState(reader, directory, owner) === 'held' ? 'unknown' : 'dead'
}

/** The state is `unknown` if the file system has no holds, or if the owner's file is missing or cannot be tested. */
function holdState(
  { fileSystem: { holds } }: LockReader,
  directory: string,
  owner: LockOwner,
): 'held' | 'free' | 'unknown' {
  if (holds === undefined) return 'unknown'
  const isHeldHere = holds.isHeld(joinPath(directory, holdName(owner)))
  if (isHeldHere === true) return 'held'
  // Nobody holds the file in a copy of the directory, but a copy must not start unnoticed beside its original.
  const original = owner.directory ?? directory
  if (original !== directory && holds.isHeld(joinPath(original, holdName(owner))) === true) return 'held'
  return isHeldHere === false ? 'free' : 'unknown'
}
