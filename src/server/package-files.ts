import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

/**
 * The path of a file that ships beside the code. Commands run from `src`, from `dist` or from a bundle, so the package is the
 * nearest parent folder with a package.json.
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
