import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

/** Resolves a path against the nearest package.json, since the code may run from `src`, `dist` or a bundle. */
export function packageFile(path: string): string {
  return fileURLToPath(new URL(path, packageRoot(new URL('./', import.meta.url))))
}

function packageRoot(directory: URL): URL {
  if (existsSync(new URL('package.json', directory))) return directory
  const parent = new URL('../', directory)
  if (parent.href === directory.href) throw new Error('No package.json is above the commands of vltava.')
  return packageRoot(parent)
}
