import { mkdirSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { onTestFinished } from 'vitest'
import { makeDirectory, removeDirectory } from '../../end-to-end/command.ts'
import { REPOSITORY_ROOT } from '../../tidy/real-tree.ts'

/** A temporary directory in which only these packages are installed, as links into the repository. */
export function makeProject(packages: readonly string[]): string {
  const directory = makeDirectory('project')
  onTestFinished(() => removeDirectory(directory))
  for (const name of packages) {
    const link = join(directory, 'node_modules', name)
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(
      name === 'vltava' ? REPOSITORY_ROOT : join(REPOSITORY_ROOT, 'node_modules', name),
      link,
      'dir',
    )
  }
  return directory
}
