import { mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { GIT_IGNORE_NAME, GIT_IGNORE_TEXT } from '../io/storage/directory/git-ignore.ts'

/** Creates a directory that git ignores. One that exists is left alone, because it may hold the user's own files. */
export function createIgnoredDirectory(path: string): void {
  // Unresolved, "new/.." would count as created.
  const directory = resolve(path)
  if (mkdirSync(directory, { recursive: true }) !== undefined)
    writeFileSync(join(directory, GIT_IGNORE_NAME), GIT_IGNORE_TEXT)
}
