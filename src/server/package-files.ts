import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

/**
 * Resolves a path in the package. The code runs from `src`, `dist` or a bundle, so the package root is the nearest parent
 * directory with a package.json.
 */
export function packageFile(path: string): string {
  return fileURLToPath(new URL(path, packageRoot(new URL('./', import.meta.url))))
}

function packageRoot(directory: URL): URL {
  if (existsSync(new URL('package.json', directory))) return directory
  const parent = new URL('../', directory)
  if (parent.href === directory.href) throw new Error('No package.json is above the commands of vltava.')
  return packageRoot(parent)
}
