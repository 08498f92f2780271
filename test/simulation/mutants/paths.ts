import { existsSync } from 'node:fs'

/** The compiled tree, or the repository when this runs from its source. */
export const compiledUrl = new URL('../../../', import.meta.url)

export const repositoryUrl = findRepository(compiledUrl)

/** The environment variable that names the mutant of a process. */
export const MUTANT_VARIABLE = 'VLTAVA_MUTANT'

/** The environment variable that holds the URL and the JavaScript of a mutated module, as JSON. */
export const MODULE_VARIABLE = 'VLTAVA_MUTATED_MODULE'

function findRepository(folder: URL): URL {
  if (existsSync(new URL('package.json', folder))) return folder
  const parent = new URL('../', folder)
  if (parent.href === folder.href) throw new Error('There is no package.json above the mutants.')
  return findRepository(parent)
}
