// Links between the pages. An anchor depends on the headings before it, so pages are written with placeholders first.
import { anchors } from '../markdown.ts'
import type { Export } from './public-api.ts'

/** An export, or one of its members. */
export type Target = Pick<Export, 'path' | 'name'>

const keyOf = ({ path, name }: Target): string => `${path}#${name}`

export function linkTo(text: string, target: Target): string {
  return `[${text}](«${keyOf(target)}»)`
}

export function heading(level: number, text: string, target: Target): string {
  return `${'#'.repeat(level)} ${text}«${keyOf(target)}»`
}

/** @param pages the text of each page by its file name; all pages are in one directory. */
export function resolveLinks(pages: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  const withoutKeys = (text: string): string => text.replaceAll(/^(#.*)«.*»$/gm, '$1')
  const places = new Map<string, string>()
  for (const [file, text] of pages) {
    for (const { 0: line, 1: key, index } of text.matchAll(/^#.*«(.*)»$/gm)) {
      const anchor = [...anchors(withoutKeys(text.slice(0, index + line.length)))].at(-1)
      places.set(key!, index === 0 ? file : `${file}#${anchor}`)
    }
  }
  return new Map(
    [...pages].map(([file, text]) => [
      file,
      withoutKeys(text).replaceAll(/«(.*?)»/g, (_, key: string) => {
        const place = places.get(key)
        if (place === undefined) throw new Error(`${file} links to ${key}, which has no heading`)
        return place.startsWith(`${file}#`) ? place.slice(file.length) : place
      }),
    ]),
  )
}
