import { describe, expect, it } from 'vitest'
import { INDEX, llmsText, partsOf } from '../../scripts/site/contents.ts'
import { pageOf, pagePathOf, type Repository } from '../../scripts/site/pages.ts'
import { documentPaths, readDocument } from './documents.ts'

function repositoryWith(text: string): Repository {
  const files: Readonly<Record<string, string>> = {
    'docs/guides/a.md': text,
    'docs/README.md': '',
    'benchmarks/README.md': '',
    'deploy/chart/values.yaml': 'a: "[b](c)"\n',
    'deploy/chart/.hidden': '',
  }
  return { paths: new Set(Object.keys(files)), read: (path) => files[path]! }
}

describe('the pages of the site', () => {
  it.each([
    ['[a](../README.md#start)', '[a](./../index.md#start)', ['docs/README.md']],
    ['[a](../../benchmarks/)', '[a](./../../benchmarks/index.md)', ['benchmarks/README.md']],
    ['[a](../../deploy/chart)', '[a](./../../deploy/chart.md)', ['deploy/chart']],
    ['![a](b.png)', '![a](./b.png)', ['docs/guides/b.png']],
    [
      '`benchmarks/README.md`',
      '[`benchmarks/README.md`](./../../benchmarks/index.md)',
      ['benchmarks/README.md'],
    ],
    ['<!-- runs in CI -->\ntext', '\ntext', []],
  ])('%j -> %j', (text, markdown, linked) => {
    expect(pageOf('docs/guides/a.md', repositoryWith(text))).toEqual({ markdown, linked })
  })

  it.each(['[a](#b) [c](https://example.com/README.md)', '`list[0](x)`', '```html\n<!-- a --> [b](c)\n```'])(
    '%j -> unchanged',
    (text) => {
      expect(pageOf('docs/guides/a.md', repositoryWith(text))).toEqual({ markdown: text, linked: [] })
    },
  )

  it('a directory -> a list of its files, each of which gets a page outside the search', () => {
    const path = 'deploy/chart/values.yaml'
    expect(pageOf('deploy/chart', repositoryWith('')).linked).toEqual([path])
    expect(pagePathOf(path)).toBe(`${path}.md`)
    expect(pageOf(path, repositoryWith('')).markdown).toBe(
      `---\nsearch: false\n---\n# ${path}\n\n\`\`\`\`yaml\na: "[b](c)"\n\`\`\`\`\n`,
    )
  })

  it('a file that git does not list -> refused', () => {
    expect(() => pageOf('deploy/secrets', repositoryWith(''))).toThrow('which git does not list')
  })
})

describe('the contents of the site', () => {
  const parts = partsOf(readDocument(INDEX))

  it('each page of the manual and the reference -> one entry', () => {
    const isListed = (path: string): boolean =>
      /^docs\/(?:start|guides|operations|reference)\/[^/]+\.md$/.test(path)
    const paths = parts.flatMap(({ entries }) => entries.map(({ path }) => path))
    expect(paths.filter(isListed).sort()).toEqual(documentPaths().filter(isListed).sort())
  })

  it('llms.txt -> a title, a summary, and a list of links for each part', () => {
    expect(llmsText('A log.', parts)).toMatch(
      /^# Vltava\n\n> A log\.\n\n.*\n\n## Start\n\n- \[Installation\]\(docs\/start\/installation\.md\): How /,
    )
  })
})
