// Windows has no SIGTERM: libuv turns it into TerminateProcess. So a launcher requests a graceful shutdown with a file beside the
// broker's data directory, which only those can write who may change the cluster's files. It contains the launch id, so that an
// old request does not stop a later broker.
import { writeFileSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'

const POLL_INTERVAL_MS = 100

export function stopFilePath(nodeDataDir: string): string {
  return `${nodeDataDir}.stop`
}

export function requestStop(nodeDataDir: string, launchId: string): void {
  writeFileSync(stopFilePath(nodeDataDir), launchId)
}

/** Resolves once a stop of this launch is requested, or the signal aborts. */
export async function whenStopRequested(
  nodeDataDir: string,
  launchId: string,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted && !(await takeStopRequest(nodeDataDir, launchId))) await delay(POLL_INTERVAL_MS)
}

export async function takeStopRequest(nodeDataDir: string, launchId: string): Promise<boolean> {
  const path = stopFilePath(nodeDataDir)
  if ((await readFile(path, 'utf8').catch(() => null)) !== launchId) return false
  // A file that stays behind is harmless.
  await rm(path).catch(() => {})
  return true
}
