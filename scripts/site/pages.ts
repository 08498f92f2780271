// Turns the files of the repository into the pages of the site. Paths stay as they are, so that links need little change.
import { posix } from 'node:path'

/** What the site needs to know of the repository. Paths are relative to its root. */
export interface Repository {
  readonly paths: ReadonlySet<string>
  readonly read: (path: string) => string
}

export interface Page {
  readonly markdown: string
  /** The files and directories that the page links to. */
  readonly linked: readonly string[]
}

/** The search leaves out what users would not look for, so that it cannot bury the manual. */
const SEARCHED = /^(?:README\.md|docs\/(?:start|guides|operations|reference)\/(?!protocol-messages).*\.md)$/
/** Code comes first, so that a link or a comment inside it stays as it is. */
const TOKENS = /^ *(`{3,})[\s\S]*?^ *\1$|`[^`\n]*`|<!--.*?-->|\]\(([^)\s]+)\)/gm
const DOCUMENT_NAME = /^`((?:benchmarks\/[\w/-]+|docs\/[\w/-]+|CONTRIBUTING)\.md)`$/

export function isImage(path: string): boolean {
  return /\.(?:png|svg)$/.test(path)
}

/** GitHub shows a directory's README, and a site shows its index. A source file gets a page that shows it. */
export function pagePathOf(path: string): string {
  if (isImage(path)) return path
  return path.endsWith('.md') ? path.replace(/(?<=^|\/)README\.md$/, 'index.md') : `${path}.md`
}

/** The anchor that GitHub gives to a heading. The links of all pages rely on it. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-')
}

/** @throws Error if the repository has no such file or directory */
export function pageOf(path: string, repository: Repository): Page {
  const linked: string[] = []
  const linkTo = (target: string): string => {
    const readme = posix.join(target, 'README.md')
    const file = repository.paths.has(readme) ? readme : target
    linked.push(file)
    return `./${posix.relative(posix.dirname(path), pagePathOf(file))}`
  }
  const source = markdownOf(path, repository)
  const body = source.replaceAll(TOKENS, (token: string, _fence, link: string | undefined, at: number) => {
    if (token.startsWith('<!--')) return ''
    // The manual names the documents that the npm package lacks without a link. The site has them.
    const named = DOCUMENT_NAME.exec(token)?.[1]
    if (named !== undefined && repository.paths.has(named) && source[at - 1] !== '[')
      return `[${token}](${linkTo(named)})`
    if (link === undefined || /^(?:[a-z]+:|#)/.test(link)) return token
    const [file, ...anchor] = link.split('#')
    const target = posix.join(posix.dirname(path), file!).replace(/\/$/, '')
    return `](${[linkTo(target), ...anchor].join('#')})`
  })
  return { markdown: SEARCHED.test(path) ? body : `---\nsearch: false\n---\n${body}`, linked }
}

function markdownOf(path: string, { paths, read }: Repository): string {
  if (paths.has(path)) {
    if (path.endsWith('.md')) return read(path)
    const language = /\.m?(js|ts|json|ya?ml|html)$/.exec(path)?.[1] ?? 'text'
    // The longer fence holds files that have fences themselves.
    return `# ${path}\n\n\`\`\`\`${language}\n${read(path).trimEnd()}\n\`\`\`\`\n`
  }
  const inside = [...paths].filter((one) => one.startsWith(`${path}/`) && !one.includes('/.'))
  if (inside.length === 0) throw new Error(`a page links to ${path}, which git does not list`)
  const lines = inside.map((one) => `- [${one}](${posix.relative(posix.dirname(path), one)})`)
  return `# ${path}\n\n${lines.join('\n')}\n`
}
