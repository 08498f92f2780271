// Holds what the documents point at to what is there: files, links, commands of npm, and words that may not stay.
import { existsSync, readdirSync, statSync } from 'node:fs'
import { join, posix } from 'node:path'
import { describe, expect, it } from 'vitest'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'
import { MACHINE_DIRECTORIES, UNFINISHED_MARKS } from '../tidy/shape-rules.ts'
import { documentPaths, readDocument } from './documents.ts'
import type { MANIFEST } from './entries.ts'
import { anchors, codeBlocks, linkTargets, table, withSection } from './markdown.ts'
import { packedAmong } from './packed-files.ts'

const FOLDERS = ['src', 'test', 'bin', 'benchmarks', 'scripts', 'docs', 'examples'] as const
/** Such as `src/io/net/` or `test/docs/readme.test.ts`; the end of a sentence does not belong to it. */
const PATHS = new RegExp(`(?<![\\w./-])(?:${FOLDERS.join('|')})/[\\w./-]*[\\w/]`, 'g')

const documents = documentPaths().map((path) => ({ path, text: readDocument(path) }))

/** The README of an example also names the files and scripts of the example's own project. */
function projectsOf(page: string): readonly string[] {
  return /^examples\/[^/]+\/README\.md$/.test(page) ? ['.', posix.dirname(page)] : ['.']
}

function missingPaths(text: string, page: string): readonly string[] {
  return [...text.matchAll(PATHS)]
    .map(([path]) => path)
    .filter((path) => !projectsOf(page).some((project) => exists(posix.join(project, path))))
}

const exists = (path: string): boolean => existsSync(join(REPOSITORY_ROOT, path))

/** @returns the file or directory, relative to the root of the repository; null for a link to another site. */
function pathOfLink(page: string, target: string): string | null {
  if (/^[a-z]+:/.test(target)) return null
  const [file] = target.split('#') as [string]
  return file === '' ? page : posix.join(posix.dirname(page), file)
}

/** @returns why a link leads nowhere; null when it leads somewhere or to another site. */
function problemOfLink(page: string, target: string): string | null {
  const path = pathOfLink(page, target)
  if (path === null) return null
  if (path.startsWith('../') || !exists(path)) return `${target}: there is no ${path}`
  const anchor = target.split('#')[1]
  if (anchor === undefined || (path.endsWith('.md') && anchorsOf(path).has(anchor))) return null
  return `${target}: ${path} has no such heading`
}

const knownAnchors = new Map(documents.map(({ path, text }) => [path, anchors(text)]))
const anchorsOf = (path: string): ReadonlySet<string> => knownAnchors.get(path) ?? anchors(readDocument(path))

/** The paths that a page links to, without the dead ones. */
function linkedPaths(page: string): readonly string[] {
  return linkTargets(readDocument(page))
    .flatMap((target) => pathOfLink(page, target) ?? [])
    .filter((path) => !path.startsWith('../') && exists(path))
}

/** The file itself, or the files directly in a directory. */
function filesAt(path: string): readonly string[] {
  if (!statSync(join(REPOSITORY_ROOT, path)).isDirectory()) return [path]
  return readdirSync(join(REPOSITORY_ROOT, path), { withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ name }) => posix.join(path, name))
}

/** Such as `docs/guides/testing.md#limits`, but not the end of a relative import of a test. */
const DOCUMENT_NAMES =
  /(?<![\w./-])(?:docs\/[\w/-]+\.\w+|(?:benchmarks\/)?README\.md|CONTRIBUTING\.md|SECURITY\.md)(?:#[\w-]+)?/g

function problemsOfNamedDocuments(text: string): readonly string[] {
  return [...text.matchAll(DOCUMENT_NAMES)].flatMap(([name]) => problemOfLink('README.md', name) ?? [])
}

/** Everything that can name a document in a comment or a message. Tests are left out, because they name wrong ones on purpose. */
function sourcePaths(): readonly string[] {
  return ['src', 'console', 'bin', 'scripts', 'benchmarks', 'examples', 'deploy', 'docs/monitoring'].flatMap(
    (directory) =>
      readdirSync(join(REPOSITORY_ROOT, directory), { recursive: true, encoding: 'utf8' })
        .map((path) => `${directory}/${path.replaceAll('\\', '/')}`)
        .filter(
          (path) =>
            /\.(?:[cm]?[jt]sx?|html|json|ya?ml)$/.test(path) && !/\/(?:node_modules|dist[\w-]*)\//.test(path),
        ),
  )
}

function missingScripts(text: string, page: string): readonly string[] {
  const known = projectsOf(page).flatMap((project) =>
    Object.keys((JSON.parse(readDocument(`${project}/package.json`)) as typeof MANIFEST).scripts),
  )
  const named = [...text.matchAll(/npm run ([\w-]+)/g)].map(([, name]) => name!)
  return named.filter((name) => !known.includes(name))
}

const REFUSED = new RegExp(
  `\\b(?:${UNFINISHED_MARKS.join('|')})\\b|(?<![\\w.*)}/-])/(?:${MACHINE_DIRECTORIES.join('|')})/`,
)

/** The findings of a check in all documents, each finding behind the path of its document. */
function findings(check: (document: { readonly path: string; readonly text: string }) => readonly string[]) {
  return documents.flatMap((document) => check(document).map((found) => `${document.path}: ${found}`))
}

describe('documents', () => {
  it('the files they name: exist', () => {
    expect(findings(({ path, text }) => missingPaths(text, path))).toEqual([])
  })

  it('their links: lead somewhere', () => {
    expect(
      findings(({ path, text }) => linkTargets(text).flatMap((target) => problemOfLink(path, target) ?? [])),
    ).toEqual([])
  })

  it('their links in the packed package: lead to packed files', () => {
    const pages = documents.map(({ path }) => path)
    const packed = packedAmong([...new Set([...pages, ...pages.flatMap(linkedPaths).flatMap(filesAt)])])
    expect(packed).toContain('docs/reference/guarantees.md')
    expect([...packed].filter((path) => /^(?:docs\/(?:adr|internals)|benchmarks)\//.test(path))).toEqual([])
    const isDead = (linked: string): boolean => !filesAt(linked).some((file) => packed.has(file))
    expect(
      findings(({ path }) => (packed.has(path) ? linkedPaths(path).filter(isDead) : [])),
      'add it to "files" in package.json, or name it without a link',
    ).toEqual([])
  })

  it('each page of the manual and each example: is reachable from the README or from CONTRIBUTING.md', () => {
    const reached = new Set(['README.md', 'CONTRIBUTING.md'])
    // A Set also iterates over the elements that are added meanwhile.
    for (const page of reached) {
      const linked = linkedPaths(page).map((path) =>
        path.endsWith('.md') ? path : posix.join(path, 'README.md'),
      )
      for (const path of linked.filter(exists)) reached.add(path)
    }
    const pages = documents.map(({ path }) => path).filter((path) => !path.startsWith('docs/adr/'))
    expect(pages.filter((path) => !reached.has(path))).toEqual([])
  })

  it('those that comments and messages in the source name: exist, with their headings', () => {
    const problems = sourcePaths().flatMap((path) =>
      problemsOfNamedDocuments(readDocument(path)).map((problem) => `${path}: ${problem}`),
    )
    expect(problems).toEqual([])
  })

  it('the scripts of npm they name: exist', () => {
    expect(findings(({ path, text }) => missingScripts(text, path))).toEqual([])
  })

  it('unfinished work and paths of one machine: none', () => {
    expect(findings(({ text }) => text.split('\n').filter((line) => REFUSED.test(line)))).toEqual([])
  })
})

describe('the checks of documents', () => {
  it('a file that does not exist -> found; the dot behind a name -> no part of it', () => {
    const text = 'See src/base/assert.ts. Not src/base/gone.ts, nor `test/gone/`.'
    expect(missingPaths(text, 'README.md')).toEqual(['src/base/gone.ts', 'test/gone/'])
  })

  it('a link to a file or a heading that does not exist -> refused', () => {
    expect(problemOfLink('docs/reference/guarantees.md', 'protocol.md#produce')).toBeNull()
    expect(problemOfLink('docs/reference/guarantees.md', '../../README.md')).toBeNull()
    expect(problemOfLink('docs/reference/guarantees.md', 'GONE.md')).toBe(
      'GONE.md: there is no docs/reference/GONE.md',
    )
    expect(problemOfLink('docs/reference/guarantees.md', '#gone')).toBe(
      '#gone: docs/reference/guarantees.md has no such heading',
    )
  })

  it('a document or a heading that a comment names and that does not exist -> found', () => {
    const text =
      "// See docs/reference/protocol.md#produce, docs/GONE.md and README.md#gone. import '../docs/tour.ts'"
    expect(problemsOfNamedDocuments(text)).toEqual([
      'docs/GONE.md: there is no docs/GONE.md',
      'README.md#gone: README.md has no such heading',
    ])
  })

  it('the packed files: exclude the source and what an example has installed', () => {
    const paths = ['docs/a.md', 'src/index.ts', 'examples/a/main.ts', 'examples/a/node_modules/b/index.js']
    expect([...packedAmong(paths)].sort()).toEqual(['docs/a.md', 'examples/a/main.ts', 'package.json'])
  })

  it('headings: their anchors are those of GitHub', () => {
    const text = '# One: two-three\n## `four` (5)\n## One: two-three\n```sh\n# not a heading\n```\n'
    expect([...anchors(text)]).toEqual(['one-two-three', 'four-5', 'one-two-three-1'])
  })

  it('code blocks: found with language, mark and line', () => {
    const text = 'a\n\n<!-- runs in CI -->\n```sh\necho\n```\n\n```\nplain\n```\n'
    expect(codeBlocks(text)).toEqual([
      { language: 'sh', text: 'echo', mark: 'runs in CI', line: 4 },
      { language: '', text: 'plain', mark: null, line: 8 },
    ])
  })

  it('links in code blocks: no links', () => {
    expect(linkTargets('[a](b.md) ![c](d.png)\n```ts\nlist[0](x)\n```\n')).toEqual(['b.md', 'd.png'])
  })

  it('links with a title, definitions and HTML: found; code in a line: no link', () => {
    const text = '[`a`](b.md "B") `list[0](x)` <img src="c.png">\n[d]: e.md\n'
    expect(linkTargets(text)).toEqual(['b.md', 'c.png', 'e.md'])
  })

  it('a generated section: replaced between its comments, and nothing else', () => {
    const text = 'before\n<!-- generated: t -->\nold\n<!-- end of generated: t -->\nafter\n'
    const section = { path: 'x.md', name: 't', body: table(['A', 'B'], [['1|2', '<id>']]) }
    expect(withSection(text, section)).toBe(
      'before\n<!-- generated: t -->\n\n| A | B |\n|---|---|\n| 1\\|2 | \\<id> |\n\n<!-- end of generated: t -->\nafter\n',
    )
    expect(() => withSection(text, { ...section, name: 'u' })).toThrow('x.md has no section "u"')
  })
})
