import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

/**
 * Resolves a path in the package. The code runs from `src`, `dist` or a bundle, so the package root is the nearest parent
 * directory with a package.json.
 */
export function packageFile(path: string): string {
  return fileURLToPath(new URL(path, packageFolder(new URL('./', import.meta.url))))
}

function packageFolder(folder: URL): URL {
  if (existsSync(new URL('package.json', folder))) return folder
  const parent = new URL('../', folder)
  if (parent.href === folder.href) throw new Error('No package.json is above the commands of vltava.')
  return packageFolder(parent)
}
