// The lock of a data directory names a pid, which proves nothing outside the container that wrote it. But a running broker saves
// its checkpoints every few seconds, and that is visible from anywhere.
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseLockOwner } from '../../storage/directory/directory-lock.ts'

/** Linux reuses no pid below this, so a node that has one was started in a container. */
const CONTAINER_PID_LIMIT = 300
/** Longer than the default of replica.high.watermark.checkpoint.interval.ms. */
const WATCH_MS = 7_000

/** Waits only if a container has left its lock. Misses a dedicated controller, which saves no checkpoints. */
export async function isUsedByContainer(
  path: string,
  wait: (ms: number) => Promise<unknown> = sleep,
): Promise<boolean> {
  const lockPath = join(path, 'lock')
  if (statSync(lockPath, { throwIfNoEntry: false }) === undefined) return false
  const owner = parseLockOwner(readFileSync(lockPath, 'utf8'))
  if (owner === null || owner.pid >= CONTAINER_PID_LIMIT) return false
  const savedAtMs = (): number | undefined =>
    statSync(join(path, 'recovery-points'), { throwIfNoEntry: false })?.mtimeMs
  const before = savedAtMs()
  await wait(WATCH_MS)
  return savedAtMs() !== before
}
