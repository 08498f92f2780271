// Runs tests with one mutant in place, which VLTAVA_MUTANT names; see test-runner.ts.
import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'
import base from '../../../vitest.config.ts'
import { mutatedSource } from './apply-mutant.ts'
import { mutantOf } from './mutants.ts'
import { MUTANT_VARIABLE, repositoryUrl } from './paths.ts'

const mutant = mutantOf(process.env[MUTANT_VARIABLE] ?? '')
const path = fileURLToPath(new URL(mutant.edit.file, repositoryUrl))
// The module cache could serve the original in place of the mutated source.
const { projects: _projects, experimental: _cache, ...options } = base.test!

export default defineConfig({
  test: { ...options, maxWorkers: 1 },
  root: fileURLToPath(repositoryUrl),
  plugins: [
    {
      name: 'mutant',
      enforce: 'pre',
      load: (id) => (id === path ? mutatedSource(mutant) : null),
    },
  ],
})
