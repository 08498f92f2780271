import { fileErrorCodeOf } from '../../io/storage/files/file-system.ts'
import { UsageError } from '../terminal/terminal.ts'

const FILE_ERROR_MESSAGES: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file or directory',
  ENOTDIR: 'is a file, not a directory; give the directory it lies in',
  EISDIR: 'is a directory, not a file',
  EACCES: 'may not be read by this user; run the command as the user of the node',
  EPERM: 'may not be read by this user; run the command as the user of the node',
}

/** Runs `read`, and turns a missing or unreadable file into a usage error with a remedy. */
export async function withFileErrors<T>(path: string, read: () => Promise<T>): Promise<T> {
  try {
    return await read()
  } catch (error) {
    const problem = FILE_ERROR_MESSAGES[fileErrorCodeOf(error) ?? '']
    if (problem === undefined || !(error instanceof Error)) throw error
    const named = 'path' in error && typeof error.path === 'string' ? error.path : path
    throw new UsageError(`${named}: ${problem}`)
  }
}
