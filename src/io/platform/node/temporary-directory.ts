import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export function makeTemporaryDirectory(prefix: string): Promise<string> {
  return mkdtemp(join(tmpdir(), prefix))
}

export function removeTemporaryDirectory(path: string): Promise<void> {
  // On Windows, a virus scanner may still have a file open.
  return rm(path, { recursive: true, force: true, maxRetries: 5 })
}
