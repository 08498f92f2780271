import { expect, it } from 'vitest'
import { savedTailProblems } from '../../../src/broker/upkeep/log-problems.ts'
import { testContext } from '../test-context.ts'

it.each(['.tail', '.recovery.tail'])(
  'savedTailProblems: more %s files than it names -> the advice removes only the named ones',
  (suffix) => {
    const files = new Map(Array.from({ length: 7 }, (_, i) => [`/data/topics/a/${i}.0-9.1${suffix}`, 'a']))
    const directory = { topicDirectories: { savedTails: { files, skipped: new Set() } } }
    const registry = { appliedImage: { topics: new Map() } }
    const [finding] = savedTailProblems(testContext({ directory, registry }))
    expect(finding!.message).toMatch(/and 2 more$/)
    expect(finding!.advice).toMatch(/remove only the files that are named here.*names the next/)
    expect(finding!.advice).not.toContain('*')
  },
)
