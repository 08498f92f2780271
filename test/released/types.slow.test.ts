// Compiles a wrapper, a fake and calls of each public method of the last release, with its types and with those of the current build.
import { expect, it } from 'vitest'
import { LAST_RELEASE } from '../end-to-end/released-build.ts'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'
import { CHANGED_SIGNATURES, REMOVED_EXPORTS } from './corrections.ts'
import { exportsOf } from './public-methods.ts'
import { projectWith, projectWithRelease } from './release-files.ts'
import { compareTypes } from './type-probes.ts'

const RELEASE_0_4 = '1a87fedd09477f0bc299f3fd8eb67949d2ce1fb7'
const RELEASE_0_5 = '7b530254d002c2bf6ceff015d3641d43b0983e4a'

it('each public method of the last release: what compiled with its types -> still compiles', () => {
  const current = projectWith(REPOSITORY_ROOT)
  const { methods, valid, broken } = compareTypes(
    projectWithRelease(process.env['COMPARED_RELEASE'] ?? LAST_RELEASE),
    current,
    Object.keys(REMOVED_EXPORTS),
  )
  console.log(`${valid.length} programs around ${methods.length} methods`)
  const failures = [...broken].map(([{ method, kind, code }, error]) => ({
    name: `${kind} of ${method}`,
    code,
    error,
  }))
  expect(
    failures
      .filter(({ name }) => !Object.hasOwn(CHANGED_SIGNATURES, name))
      .map(({ name, code, error }) => `${name}: ${code}\n${error}`)
      .join('\n\n'),
  ).toBe('')
  const stale = [
    ...Object.keys(CHANGED_SIGNATURES).filter((name) => !failures.some((one) => one.name === name)),
    ...exportsOf(current).names.flatMap(({ name }) => (Object.hasOwn(REMOVED_EXPORTS, name) ? name : [])),
  ]
  expect(stale, 'these are listed in corrections.ts, but still compile').toEqual([])
  const lacks = (kind: string) =>
    methods.filter((name) => !valid.some((probe) => probe.method === name && probe.kind === kind))
  expect({ wrapper: lacks('wrapper'), fake: lacks('fake') }).toEqual({ wrapper: [], fake: [] })
})

it('the comparison: 0.4.0 and 0.5.0, which added overloads to update -> finds its broken wrapper and fake', () => {
  const { broken } = compareTypes(projectWithRelease(RELEASE_0_4), projectWithRelease(RELEASE_0_5))
  const found = [...broken.keys()].map(({ kind, method }) => `${kind} of ${method}`)
  expect(found).toEqual(expect.arrayContaining(['wrapper of Topic.update', 'fake of Topic.update']))
})
