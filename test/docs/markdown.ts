// As much Markdown as the checks of the documents need.
import { anchorOf } from '../../scripts/site/pages.ts'

/** A table with the texts as they are. */
export function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.map(cellText).join(' | ')} |`
  return [line(header), `|${header.map(() => '---|').join('')}`, ...rows.map(line)].join('\n')
}

function cellText(cell: string): string {
  const text = cell.replaceAll('|', '\\|').replaceAll('\n', ' ')
  // Outside of code, what stands in angle brackets would be taken for HTML and not be shown.
  return text.includes('`') ? text : text.replaceAll('<', '\\<')
}

export function code(text: string | number): string {
  return `\`${text}\``
}

export interface CodeBlock {
  readonly language: string
  readonly text: string
  /** The comment in the line before, such as `runs in CI`; null when there is none. */
  readonly mark: string | null
  /** Of the line with the opening fence, from 1. */
  readonly line: number
}

export function codeBlocks(text: string): readonly CodeBlock[] {
  const lines = text.split('\n')
  const blocks: CodeBlock[] = []
  for (let i = 0; i < lines.length; i++) {
    const opening = /^( *)```([^`]*)$/.exec(lines[i]!)
    if (opening === null) continue
    // A block in a list is indented.
    const indent = opening[1]!
    const end = lines.indexOf(`${indent}\`\`\``, i + 1)
    if (end === -1) throw new Error(`the code block of line ${i + 1} has no end`)
    const mark = /^ *<!-- (.*) -->$/.exec(lines[i - 1] ?? '')?.[1] ?? null
    const body = lines.slice(i + 1, end).map((line) => line.slice(indent.length))
    blocks.push({ language: opening[2]!, text: body.join('\n'), mark, line: i + 1 })
    i = end
  }
  return blocks
}

/** The text without its code blocks, which keep their lines. */
function withoutCodeBlocks(text: string): string {
  return text.replaceAll(/^ *```[\s\S]*?^ *```$/gm, (block) => block.replaceAll(/[^\n]/g, ''))
}

/** Where the links of a text lead: inline links, images, link definitions, and the `src` and `href` of HTML. */
export function linkTargets(text: string): readonly string[] {
  const prose = withoutCodeBlocks(text).replaceAll(/`[^`\n]*`/g, 'code')
  const links = /\]\(([^)\s]+)(?: "[^"]*")?\)|^\[[^\]^]+\]: (\S+)|\b(?:src|href)="([^"]+)"/gm
  return [...prose.matchAll(links)].map(([, inline, defined, html]) => inline ?? defined ?? html!)
}

/** The anchors of its headings, as GitHub makes them. */
export function anchors(text: string): ReadonlySet<string> {
  const found = new Set<string>()
  for (const [, heading] of withoutCodeBlocks(text).matchAll(/^#{1,6} (.+)$/gm)) {
    const slug = anchorOf(heading!)
    let anchor = slug
    for (let again = 1; found.has(anchor); again++) anchor = `${slug}-${again}`
    found.add(anchor)
  }
  return found
}

export interface GeneratedSection {
  /** The document that holds it. */
  readonly path: string
  readonly name: string
  /** Its content, without the comments around it. */
  readonly body: string
}

/** The document with the section replaced. */
export function withSection(text: string, { path, name, body }: GeneratedSection): string {
  const start = `<!-- generated: ${name} -->\n`
  const end = `<!-- end of generated: ${name} -->`
  const from = text.indexOf(start)
  const to = text.indexOf(end, from)
  if (from === -1 || to === -1) throw new Error(`${path} has no section "${name}"`)
  return `${text.slice(0, from)}${start}\n${body.trim()}\n\n${text.slice(to)}`
}
