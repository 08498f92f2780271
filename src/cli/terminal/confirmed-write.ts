import { fstatSync, writeFileSync } from 'node:fs'
import { VltavaError } from '../../model/errors.ts'
import type { Terminal } from './terminal.ts'

/** Returns whether the OS accepted every byte for stdout before an interrupt. Throws if stdout is an unwritable file. */
export async function confirmedWrite({ stdout, interrupted }: Terminal, bytes: Uint8Array): Promise<boolean> {
  if (interrupted.aborted) return false
  // Node's stdout stream for files ignores short writes, so it would report success on a full disk.
  if ('fd' in stdout && typeof stdout.fd === 'number' && fstatSync(stdout.fd).isFile()) {
    try {
      writeFileSync(stdout.fd, bytes)
      return true
    } catch (cause) {
      throw new VltavaError('STORAGE_ERROR', `stdout cannot be written: ${(cause as Error).message}`, {
        cause,
      })
    }
  }
  return await new Promise((resolve) => {
    const giveUp = (): void => resolve(false)
    interrupted.addEventListener('abort', giveUp, { once: true })
    stdout.write(bytes, (error) => {
      interrupted.removeEventListener('abort', giveUp)
      resolve(error == null)
    })
  })
}
