import { cpSync } from 'node:fs'
import { basename, join } from 'node:path'
import { expect } from 'vitest'
import { REPOSITORY_ROOT } from '../../tidy/real-tree.ts'
import { readDocument } from '../documents.ts'
import { NodeProcess } from './program.ts'
import { makeProject } from './project.ts'

export const TSC = join(REPOSITORY_ROOT, 'node_modules/typescript-native/bin/tsc')

function dependenciesOf(manifestPath: string): Readonly<Record<string, string>> {
  const manifest = JSON.parse(readDocument(manifestPath)) as Record<string, Record<string, string>>
  return { ...manifest['dependencies'], ...manifest['devDependencies'] }
}

/** Copies the example, links the packages that it declares, and runs its compiler. */
export async function buildExample(name: string): Promise<string> {
  const declared = dependenciesOf(`examples/${name}/package.json`)
  // The test shows that the example works only if it asks for the versions that are linked.
  expect({ ...dependenciesOf('package.json'), vltava: 'file:../..' }).toMatchObject(declared)
  const project = makeProject(Object.keys(declared))
  cpSync(join(REPOSITORY_ROOT, 'examples', name), project, {
    recursive: true,
    filter: (path) => !['node_modules', 'dist', '.vltava'].includes(basename(path)),
  })
  await new NodeProcess([TSC], project).succeeded()
  return project
}
