// Puts the pages of the client API reference together.
import { code, table } from '../markdown.ts'
import { linkTo, resolveLinks } from './links.ts'
import { PageWriter } from './page-writer.ts'
import { PAGES, pageOf, SECTIONS } from './pages.ts'
import type { Export, PublicApi } from './public-api.ts'
import { TypePrinter } from './type-text.ts'

const INDEX = 'index'
const FOOTER =
  '---\n\n[All pages of the client API](../client-api.md)\n\n<!-- Generated from the TSDoc comments in the source by test/docs/client-api.slow.test.ts. -->\n'

export interface Reference {
  /** By file name. */
  readonly pages: ReadonlyMap<string, string>
  /** The generated sections of the index. */
  readonly pageTable: string
  readonly exportList: string
}

/** `vltava` has the same exports as `vltava/client`. */
function exportList(exports: readonly Export[]): string {
  const entries = new Set(exports.flatMap((one) => one.entries).filter((entry) => entry.includes('/')))
  const sections = [...entries].sort().flatMap((entry) => {
    const list = (isValue: boolean): string =>
      exports
        .filter((one) => one.entries.includes(entry) && one.isValue === isValue)
        .map((one) => linkTo(code(one.name), one))
        .sort((a, b) => a.localeCompare(b, 'en'))
        .join(',\n')
    return [`### ${entry}`, `Values:\n${list(true)}`, `Types:\n${list(false)}`]
  })
  return sections.join('\n\n')
}

function pageTables(): string {
  return SECTIONS.map((section) => {
    const rows = PAGES.filter(
      ({ file }) => SECTIONS.findLast(({ files }) => files.test(file)) === section,
    ).map(({ file, title, purpose }) => [`[${title}](client/${file})`, purpose])
    return `### ${section.title}\n\n${table(['Page', 'Use it to'], rows)}`
  }).join('\n\n')
}

export function generateReference(api: PublicApi): Reference {
  const context = { ...api, types: new TypePrinter(api) }
  const exports = [...api.exports.values()]
  const drafts = PAGES.map((page) => {
    const own = exports.filter((one) => pageOf(one) === page)
    return [page.file, `${new PageWriter(context, page, own).write()}\n${FOOTER}`] as const
  })
  const pages = new Map(resolveLinks(new Map([...drafts, [INDEX, exportList(exports)]])))
  const list = pages.get(INDEX)!.replaceAll('](', '](client/')
  pages.delete(INDEX)
  return { pages, pageTable: pageTables(), exportList: list }
}
