import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'

const OLD_RELEASE = /(?<![\d.])0\.[1-5]\.0\b/

const read = (path: string): string => readFileSync(join(REPOSITORY_ROOT, path), 'utf8')

it('a source file that names a release before 0.6.0 -> is listed as a reader of stored data', () => {
  const index = read('src/migrations/README.md')
  const naming = readdirSync(join(REPOSITORY_ROOT, 'src'), { recursive: true, encoding: 'utf8' })
    .map((file) => `src/${file.replaceAll('\\', '/')}`)
    .filter((path) => path.endsWith('.ts') && OLD_RELEASE.test(read(path)))
  expect(naming).toContain('src/io/storage/directory/directory-identity.ts')
  expect(naming.filter((path) => !index.includes(`\`${path}\``))).toEqual([])
})
