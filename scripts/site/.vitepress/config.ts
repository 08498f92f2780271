import { readFileSync } from 'node:fs'
import { INDEX, partsOf } from '../contents.ts'
import { anchorOf, pagePathOf } from '../pages.ts'

/** The part of markdown-it that the site uses. The root's type check has no VitePress, and so none of its types. */
interface Markdown {
  readonly renderer: { readonly rules: Record<string, ((...args: unknown[]) => string) | undefined> }
}

/** Samples have long lines. On a phone, a table of three columns must fit, or its last column goes unnoticed. */
const STYLE = `
#app .VPDoc.has-aside .content-container { max-width: 60rem }
@media (max-width: 640px) {
  #app .vp-doc :is(th, td) { padding: 6px; font-size: 13px }
  #app .vp-doc td code { overflow-wrap: anywhere }
}`

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')
const linkTo = (path: string): string => `/${pagePathOf(path).replace(/(?:(?<=^|\/)index)?\.md$/, '')}`

/** Vue would evaluate `{{ }}`. The only HTML in the documents is the `<br>` of generated tables. */
function showTextAsOnGitHub({ renderer: { rules } }: Markdown): void {
  const { text, code_inline: code } = rules
  const escaped = (html: string): string => html.replaceAll('{{', '&#123;&#123;')
  rules['text'] = (...args) => escaped(text!(...args)).replaceAll('&lt;br&gt;', '<br>')
  rules['code_inline'] = (...args) => escaped(code!(...args))
}

export default {
  title: 'Vltava',
  description: JSON.parse(read('package.json')).description as string,
  base: process.env['SITE_BASE'] ?? '/',
  srcDir: 'dist-pages',
  srcExclude: ['public/**'],
  outDir: 'dist',
  cacheDir: 'node_modules/.cache',
  head: [
    ['link', { rel: 'icon', href: 'data:,' }],
    ['style', {}, STYLE],
  ],
  // The tutorial links to the console of the reader's own cluster.
  ignoreDeadLinks: 'localhostLinks',
  markdown: {
    html: false,
    linkify: false,
    attrs: { disable: true },
    anchor: { slugify: anchorOf },
    config: showTextAsOnGitHub,
  },
  themeConfig: {
    nav: [
      { text: 'Manual', link: linkTo(INDEX) },
      { text: 'Incidents', link: linkTo('docs/operations/incidents.md') },
      { text: 'Changelog', link: linkTo('CHANGELOG.md') },
    ],
    sidebar: partsOf(read(INDEX)).map(({ title, entries }, i) => ({
      text: title,
      collapsed: i > 0,
      items: entries.map((entry) => ({ text: entry.title, link: linkTo(entry.path) })),
    })),
    search: {
      provider: 'local',
      options: {
        miniSearch: {
          searchOptions: {
            combineWith: 'AND',
            // The reference repeats the words of the guides in many short sections. VitePress sends this function to the browser as text.
            boostDocument: (id: string): number => (id.includes('/docs/reference/') ? 0.4 : 1),
          },
        },
      },
    },
  },
}
