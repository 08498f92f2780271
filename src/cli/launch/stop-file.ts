// Stops a broker of a local cluster gracefully on Windows, which has no SIGTERM: libuv turns it into TerminateProcess. The stopping command
// writes a file beside the broker's data directory, and the broker polls for it. Only a user who may change the cluster's files can write
// there. The file contains the launch id, a random id of one start of the broker, so that an old request does not stop a later start.
import { writeFileSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { holdLaunchPipe } from './launch-pipe.ts'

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

/** Returns a function that waits for a signal or, in a local cluster on Windows, for the stop request that replaces it. */
export function listenForStop(
  { launchId, dataDir }: { readonly launchId?: string; readonly dataDir?: string },
  interrupted: AbortSignal,
): () => Promise<void> {
  if (process.platform !== 'win32' || launchId === undefined || dataDir === undefined)
    return () => whenAborted(interrupted)
  holdLaunchPipe({ pid: process.pid, launchId }, 'broker')
  return () => whenStopRequested(dataDir, launchId, interrupted)
}

function whenAborted(signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve()
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }))
}
