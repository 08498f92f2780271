// On Windows a call fails while another process has the file open: a virus scanner, the search indexer, or `vltava log verify`.
// The failed call has no effect, and most such readers are done within milliseconds, so it is repeated.
import { setTimeout as sleep } from 'node:timers/promises'

/** About four seconds in all. A missing permission is EPERM too, and is reported that much later. */
const WINDOWS_DELAYS_MS: readonly number[] = [1, 2, 5, 10, 20, 50, ...new Array<number>(40).fill(100)]
const DELAYS_MS: readonly number[] = process.platform === 'win32' ? WINDOWS_DELAYS_MS : []

/** Never use this for an fsync, whose failure is final (STO-12). */
export function retryWhileBusy<T>(
  call: () => Promise<T>,
  delaysMs: readonly number[] = DELAYS_MS,
): Promise<T> {
  if (delaysMs.length === 0) return call()
  return call().catch(async (error: unknown) => {
    if (!isBusy(error)) throw error
    await sleep(delaysMs[0])
    return retryWhileBusy(call, delaysMs.slice(1))
  })
}

/** Blocks the thread while it waits, so it is only for commands. */
export function retryWhileBusySync<T>(call: () => T, delaysMs: readonly number[] = DELAYS_MS): T {
  for (const delayMs of delaysMs) {
    try {
      return call()
    } catch (error) {
      if (!isBusy(error)) throw error
    }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, delayMs)
  }
  return call()
}

/** libuv's names for ERROR_ACCESS_DENIED and ERROR_SHARING_VIOLATION. */
function isBusy(error: unknown): boolean {
  const code = (error as NodeJS.ErrnoException | null)?.code
  return code === 'EPERM' || code === 'EBUSY'
}
