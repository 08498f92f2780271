// The documents of this repository, and the sections of them that are made from the code. Such a section stands between
// two comments:
//
//   <!-- generated: errors -->
//   ...
//   <!-- end of generated: errors -->
//
// `npm run generate` rewrites them: it runs every test file that calls `expectGenerated` or `expectGeneratedPage` with UPDATE_DOCS=1.
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { expect } from 'vitest'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'
import { type GeneratedSection, withSection } from './markdown.ts'

/** Its pages are generated whole. */
export const API_DIRECTORY = 'docs/reference/client'

/** Every document, relative to the root of the repository. */
export function documentPaths(): readonly string[] {
  const pagesIn = (directory: string): readonly string[] =>
    readdirSync(join(REPOSITORY_ROOT, directory), { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('.md'))
      .map((path) => `${directory}/${path.replaceAll('\\', '/')}`)
      .sort()
  const ofExamples = ['.', ...readdirSync(join(REPOSITORY_ROOT, 'examples'))]
    .map((name) => posix.join('examples', name, 'README.md'))
    .filter((path) => existsSync(join(REPOSITORY_ROOT, path)))
  return [
    'README.md',
    'CHANGELOG.md',
    'CONTRIBUTING.md',
    'SECURITY.md',
    ...pagesIn('benchmarks'),
    'src/model/GLOSSARY.md',
    'src/migrations/README.md',
    ...pagesIn('docs'),
    ...ofExamples,
  ]
}

export function readDocument(path: string): string {
  return readFileSync(join(REPOSITORY_ROOT, path), 'utf8')
}

/** Compares a section with what the code says now; with UPDATE_DOCS=1 it writes the section instead. */
export function expectGenerated(section: GeneratedSection): void {
  const text = readDocument(section.path)
  const expected = withSection(text, section)
  if (process.env['UPDATE_DOCS'] === '1') {
    if (expected !== text) writeFileSync(join(REPOSITORY_ROOT, section.path), expected)
    return
  }
  const hint = `${section.path}, section "${section.name}" is stale; run "npm run generate"`
  expect(text, hint).toBe(expected)
}

/** Compares a whole page with what the code says now; with UPDATE_DOCS=1 it writes the page instead. */
export function expectGeneratedPage(path: string, expected: string): void {
  if (process.env['UPDATE_DOCS'] === '1') writeFileSync(join(REPOSITORY_ROOT, path), expected)
  expect(readDocument(path), `${path} is stale; run "npm run generate"`).toBe(expected)
}
