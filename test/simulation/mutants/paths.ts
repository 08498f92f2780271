import { existsSync } from 'node:fs'

/** The compiled tree, or the repository when this runs from its source. */
export const compiledUrl = new URL('../../../', import.meta.url)

export const repositoryUrl = findRepository(compiledUrl)

function findRepository(folder: URL): URL {
  if (existsSync(new URL('package.json', folder))) return folder
  const parent = new URL('../', folder)
  if (parent.href === folder.href) throw new Error('There is no package.json above the mutants.')
  return findRepository(parent)
}
